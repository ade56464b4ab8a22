// Ends a dialog together with the thing that it is about.
//
// A view offers a button only while its action is possible: a key that is gone has no "Delete", and a conflict
// that has ended has no "Settle". So a question applies as long as the page has the button that asked it.

/**
 * Closes a dialog when the URL changes. Once a value or a merge rule has been edited in it, only its own buttons
 * close it, since Escape and Back are easily pressed by mistake.
 * @param {HTMLDialogElement} dialog
 * @param {() => void} onKept Called when the dialog stays open for that reason.
 */
export function closeOnNavigation(dialog, onKept) {
  const [{ hash }, listeners] = [location, new AbortController()];
  const { signal } = listeners;
  let hasEdits = false;
  dialog.querySelector(".editor, .rules")?.addEventListener("input", () => { hasEdits = true; });
  dialog.addEventListener("close", () => listeners.abort());
  addEventListener("hashchange", () => {
    if (location.hash === hash || !dialog.open) return;
    if (!hasEdits) return dialog.close();
    location.hash = hash;
    onKept();
  }, { signal });
  addEventListener("keydown", (event) => {
    if (event.key !== "Escape" || event.isComposing || !hasEdits || !dialog.open) return;
    event.preventDefault(); // a browser lets a page refuse the dialog's cancel event only once
    onKept();
  }, { signal });
  addEventListener("beforeunload", (event) => hasEdits && dialog.open && event.preventDefault(), { signal });
}

/**
 * Calls back if a button disappears before its dialog is answered or closed. Rendering replaces buttons, so one
 * with the same text and title in the same part of the page counts as the same.
 * @param {HTMLDialogElement} dialog
 * @param {HTMLElement} opener
 * @param {() => void} callback
 */
export function whenWithdrawn(dialog, opener, callback) {
  const { textContent, title } = opener;
  /** @type {HTMLElement[]} */
  const ancestors = [];
  for (let parent = opener.parentElement; parent; parent = parent.parentElement) ancestors.push(parent);
  const check = () => {
    const part = ancestors.find(({ isConnected }) => isConnected);
    if (!dialog.open || !dialog.isConnected) observer.disconnect();
    else if (!part?.querySelector(".loading") && ![...part?.querySelectorAll("button") ?? []].some(isSame)) callback();
  };
  const isSame = (/** @type {HTMLElement} */ other) =>
    other === opener || other.textContent === textContent && other.title === title && !dialog.contains(other);
  const observer = new MutationObserver(check);
  observer.observe(document.body, { childList: true, subtree: true });
  dialog.addEventListener("submit", () => observer.disconnect()); // the answer itself may remove the button
}

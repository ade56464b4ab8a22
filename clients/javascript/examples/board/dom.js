// Changes the page in place, so that the focus and the caret survive. Text is never parsed as markup.

/**
 * @param {string} selector
 * @param {ParentNode} [scope]
 * @returns {any}
 */
export function $(selector, scope = document) {
  return scope.querySelector(selector);
}

/**
 * @param {string} id The ID of a template.
 * @returns {HTMLElement}
 */
export function clone(id) {
  return $(`template#${id}`).content.firstElementChild.cloneNode(true);
}

/**
 * @param {string} tag
 * @param {object} properties
 */
export function element(tag, properties) {
  return Object.assign(document.createElement(tag), properties);
}

/**
 * Works like replaceChildren, but leaves alone the children that are already in their place. If the focus was in a
 * child that goes, its successor gets it. None of that one's buttons does, or a second Enter would remove it too.
 * @param {Element} parent
 * @param {Element[]} children
 */
export function setChildren(parent, children) {
  const focused = document.activeElement, index = [...parent.children].findIndex((child) => child.contains(focused));
  for (const child of [...parent.children]) if (!children.includes(child)) child.remove();
  children.forEach((child, i) => {
    if (parent.children[i] !== child) parent.insertBefore(child, parent.children[i] ?? null);
  });
  if (focused?.isConnected || index < 0) return;
  focusBox(children[index] ?? children.at(-1) ?? parent.closest("section") ?? parent);
}

/** @param {any} box An element that is no control. */
export function focusBox(box) {
  box.tabIndex = -1;
  box.focus({ preventScroll: true });
}

/**
 * Keeps a double click, or an Enter that is held down, from pressing a button twice, or the one that takes its place.
 * @param {string} counted Selects the buttons on which every click counts.
 */
export function ignoreRepeatedPresses(counted) {
  /** @type {Element | null} */
  let pressed = null;
  addEventListener("click", (event) => {
    const button = /** @type {Element} */ (event.target).closest("button");
    if (event.detail < 2) pressed = button;
    const isCounted = button === pressed && button?.matches(counted);
    if (event.detail < 2 || !button || isCounted) return;
    event.preventDefault();
    event.stopPropagation();
  }, { capture: true });
  // The second press would also take the focus, as from the field of a card that the first one has added.
  addEventListener("mousedown", (event) => {
    if (event.detail > 1 && /** @type {Element} */ (event.target).closest("button")) event.preventDefault();
  });
  addEventListener("keydown", (event) => {
    const isEnter = event.key === "Enter" && !(event.target instanceof HTMLTextAreaElement);
    if (event.repeat && isEnter) event.preventDefault();
  });
}

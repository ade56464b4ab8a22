// Keyboard shortcuts. Everything also works with Tab and Enter alone.

const STEPS = new Map([["j", 1], ["k", -1], ["ArrowDown", 1], ["ArrowUp", -1]]);

export function listenToKeyboard() {
  addEventListener("keydown", (event) => {
    const { target, key } = event;
    if (!(target instanceof Element) || target.closest("input, textarea, select, dialog")) return;
    if (event.ctrlKey || event.metaKey || event.altKey || key.startsWith("Arrow") && !target.closest(".items")) return;
    const step = STEPS.get(key);
    const next = step ? neighbour(step) : key === "/" && document.querySelector("[type=search]");
    if (!(next instanceof HTMLElement)) return;
    event.preventDefault();
    next.focus();
    if (next.matches("a:not(.folder)")) next.click();
  });
}

/**
 * Returns the item before or after the focused one, or else the selected one.
 * @param {number} step
 */
function neighbour(step) {
  const items = [...document.querySelectorAll(".items a")];
  const current = document.querySelector(".items a:focus") ?? document.querySelector(".items [aria-current]");
  return items[current ? items.indexOf(current) + step : 0];
}

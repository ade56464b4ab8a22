// Creates and replaces elements. A string always becomes a text node.

const FOCUSABLE = "a, button, input, select, summary, [tabindex]";

/** @typedef {Record<string, string | number | boolean | undefined | ((event: Event) => unknown)>} Attributes */

/**
 * Creates an element. Attributes named onEVENT are listeners, and false or absent ones are left out.
 * @template {keyof HTMLElementTagNameMap} Tag
 * @param {Tag | `${Tag}.${string}`} selector A tag with classes, such as "p.muted".
 * @param {...(Attributes | Child)} parts
 */
export function h(selector, ...parts) {
  const [tag, ...classes] = selector.split(".");
  const element = document.createElement(/** @type {Tag} */ (tag));
  element.classList.add(...classes);
  for (const part of parts) {
    if (part?.constructor === Object) setAttributes(element, /** @type {Attributes} */ (part));
    else element.append(...nodesOf(/** @type {Child} */ (part)));
  }
  return element;
}

/**
 * @param {string} tag
 * @param {Attributes} attributes
 * @param {...Element} children
 */
export function svg(tag, attributes, ...children) {
  const element = document.createElementNS("http://www.w3.org/2000/svg", tag);
  setAttributes(element, attributes);
  element.append(...children);
  return element;
}

/**
 * Replaces an element's children, and carries over the keyboard focus and which details are open.
 * @param {HTMLElement} parent
 * @param {...Child} children
 */
export function fill(parent, ...children) {
  const focused = parent.contains(document.activeElement) && document.activeElement;
  const wasOpen = new Map(Array.from(parent.querySelectorAll("details"), ({ id, open }) => [id, open]));
  parent.replaceChildren(...nodesOf(children));
  for (const details of parent.querySelectorAll("details")) details.open = wasOpen.get(details.id) ?? details.open;
  if (!focused) return;
  const successor = [...parent.querySelectorAll(FOCUSABLE)].find((other) => identity(other) === identity(focused));
  if (successor instanceof HTMLElement) successor.focus({ preventScroll: true });
}

/**
 * Names a control together with its row, so that the focus does not pass to the "Undo" of another edit.
 * @param {Element} control
 */
function identity(control) {
  const nameOf = (/** @type {Element} */ one) =>
    one.getAttribute("href") ?? one.getAttribute("aria-label") ?? one.getAttribute("title") ?? one.textContent;
  const cell = control.closest("tr")?.cells[0];
  return JSON.stringify([nameOf(control), cell && nameOf(cell.querySelector("a") ?? cell)]);
}

/**
 * @param {Element} element
 * @param {Attributes} attributes
 */
function setAttributes(element, attributes) {
  for (const [name, value] of Object.entries(attributes)) {
    if (typeof value === "function") element.addEventListener(name.slice("on".length), value);
    else if (value !== false && value !== undefined) element.setAttribute(name, String(value));
  }
}

/**
 * @param {Child} child
 * @returns {(Node | string)[]}
 */
function nodesOf(child) {
  if (Array.isArray(child)) return child.flatMap(nodesOf);
  if (child instanceof Node) return [child];
  return child || child === 0 ? [String(child)] : [];
}

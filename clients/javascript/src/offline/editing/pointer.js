// JSON Pointers (RFC 6901).

/**
 * @param {unknown} value
 * @returns {value is Record<string, any>}
 */
export function isContainer(value) {
  return typeof value === "object" && value !== null;
}

/** @param {string} pointer */
export function parsePointer(pointer) {
  const [root, ...path] = String(pointer).split("/");
  if (root !== "") throw new TypeError(`${pointer} is not a JSON Pointer: write one such as "/note"`);
  if (path.includes("__proto__")) throw new TypeError("a pointer cannot name __proto__");
  return path.map((name) => name.replaceAll("~1", "/").replaceAll("~0", "~"));
}

/** @param {string[]} path */
export function toPointer(path) {
  return path.map((name) => `/${name.replaceAll("~", "~0").replaceAll("/", "~1")}`).join("");
}

/**
 * @param {any} root
 * @param {string[]} path
 * @returns {unknown}
 */
export function valueAt(root, path) {
  return path.reduce((value, name) => isContainer(value) && Object.hasOwn(value, name) ? value[name] : undefined, root);
}

/**
 * Reports whether a path exists, or lacks only members of objects.
 * @param {unknown} root
 * @param {string[]} path
 */
export function canSetAt(root, path) {
  return path.every((name, i) => {
    const parent = valueAt(root, path.slice(0, i)) ?? {};
    return Array.isArray(parent) ? Object.hasOwn(parent, name) : isContainer(parent);
  });
}

/**
 * Returns a frozen copy of the root with a value and the objects that lead to it. All else is shared with the root.
 * @param {any} root
 * @param {string[]} path
 * @param {unknown} value
 * @returns {any}
 */
export function withValueAt(root, [name, ...rest], value) {
  if (name === undefined) return value;
  const copy = Array.isArray(root) ? [...root] : { ...root };
  copy[name] = withValueAt(valueAt(root, [name]), rest, value);
  return Object.freeze(copy);
}

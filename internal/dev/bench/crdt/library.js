// The types that let the jobs treat Automerge and Yjs alike.

/** @typedef {string | number} Scalar */
/** @typedef {(string | number)[]} Path */

/**
 * A Change returns the new members of an object. It can read the current ones.
 * @typedef {(get: (member: string) => Scalar) => Record<string, Scalar>} Change
 */

/**
 * A Replica is one copy of one document.
 * @typedef {object} Replica
 * @property {(path: Path, change: Change) => Uint8Array} edit changes the object at a path, and returns the update for other replicas
 * @property {(updates: Uint8Array[]) => void} receive applies the updates of other replicas
 * @property {() => unknown} read returns the document as plain values
 * @property {() => Uint8Array} save returns what the replica would store
 */

/**
 * @template {Replica} [R=any]
 * @typedef {object} Library
 * @property {(value: Record<string, unknown>) => Uint8Array} create returns a new document, saved
 * @property {(saved: Uint8Array) => R} load returns a new replica of a saved document
 * @property {(a: R, b: R) => void} sync runs the library's protocol for replicas that do not know what the other lacks
 */

export {};

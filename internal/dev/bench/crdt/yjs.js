// Yjs as a Library. Updates have the default encoding. Saved documents have the second, which is
// smaller for whole documents.

import * as Y from "yjs";

/** @import { Change, Library, Path, Replica } from "./library.js" */

/**
 * Objects and arrays become shared types, so that they merge. Strings are replaced whole, so they
 * do not become Y.Text.
 * @param {unknown} value
 * @returns {any}
 */
function stored(value) {
  if (Array.isArray(value)) return Y.Array.from(value.map(stored));
  if (typeof value !== "object" || value === null) return value;
  return new Y.Map(Object.entries(value).map(([name, member]) => [name, stored(member)]));
}

/** @implements {Replica} */
class YjsReplica {
  /** @param {Uint8Array} saved */
  constructor(saved) {
    this.doc = new Y.Doc();
    Y.applyUpdateV2(this.doc, saved);
  }

  /**
   * @param {Path} path
   * @param {Change} change
   */
  edit(path, change) {
    /** @type {Uint8Array[]} */
    const updates = [];
    // With a permanent listener, Yjs would also encode every update that it receives.
    this.doc.once("update", (update) => updates.push(update));
    this.doc.transact(() => {
      const object = path.reduce((parent, step) => parent.get(step), /** @type {any} */ (this.doc.getMap()));
      for (const [member, value] of Object.entries(change((name) => object.get(name)))) object.set(member, value);
    });
    return updates[0];
  }

  /** @param {Uint8Array[]} updates */
  receive(updates) {
    this.doc.transact(() => updates.forEach((update) => Y.applyUpdate(this.doc, update)));
  }

  read() {
    return this.doc.getMap().toJSON();
  }

  save() {
    return Y.encodeStateAsUpdateV2(this.doc);
  }
}

/** @type {Library<YjsReplica>} */
export default {
  create(value) {
    const doc = new Y.Doc();
    for (const [name, member] of Object.entries(value)) doc.getMap().set(name, stored(member));
    return Y.encodeStateAsUpdateV2(doc);
  },
  load: (saved) => new YjsReplica(saved),
  sync(a, b) {
    const forA = Y.encodeStateAsUpdate(b.doc, Y.encodeStateVector(a.doc));
    const forB = Y.encodeStateAsUpdate(a.doc, Y.encodeStateVector(b.doc));
    a.receive([forA]);
    b.receive([forB]);
  },
};

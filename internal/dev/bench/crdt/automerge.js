// Automerge as a Library.

import * as Automerge from "@automerge/automerge";

/** @import { Change, Library, Path, Replica } from "./library.js" */

/**
 * Strings are replaced whole, so they are ImmutableStrings. A plain string would be collaborative
 * text, which costs an operation for each character.
 * @param {unknown} value
 * @returns {any}
 */
function stored(value) {
  if (typeof value === "string") return new Automerge.ImmutableString(value);
  if (Array.isArray(value)) return value.map(stored);
  if (typeof value !== "object" || value === null) return value;
  return Object.fromEntries(Object.entries(value).map(([name, member]) => [name, stored(member)]));
}

/** @implements {Replica} */
class AutomergeReplica {
  /** @param {Uint8Array} saved */
  constructor(saved) {
    /** @type {Automerge.Doc<any>} */
    this.doc = Automerge.load(saved);
  }

  /**
   * @param {Path} path
   * @param {Change} change
   */
  edit(path, change) {
    this.doc = Automerge.change(this.doc, (root) => {
      const object = path.reduce((parent, step) => parent[step], root);
      Object.assign(object, stored(change((member) => object[member])));
    });
    return /** @type {Uint8Array} */ (Automerge.getLastLocalChange(this.doc));
  }

  /** @param {Uint8Array[]} updates */
  receive(updates) {
    [this.doc] = Automerge.applyChanges(this.doc, updates);
  }

  read() {
    return this.doc;
  }

  save() {
    return Automerge.save(this.doc);
  }
}

/** @type {Library<AutomergeReplica>} */
export default {
  create: (value) => Automerge.save(Automerge.from(stored(value))),
  load: (saved) => new AutomergeReplica(saved),
  sync(a, b) {
    const ends = [a, b].map((replica) => ({ replica, state: Automerge.initSyncState() }));
    for (let silent = 0; silent < ends.length; ends.reverse()) {
      const [from, to] = ends;
      const [state, message] = Automerge.generateSyncMessage(from.replica.doc, from.state);
      from.state = state;
      silent = message ? 0 : silent + 1;
      if (message) [to.replica.doc, to.state] = Automerge.receiveSyncMessage(to.replica.doc, to.state, message);
    }
  },
};

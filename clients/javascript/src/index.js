// A client of kvnode's HTTP API for browsers and Node.js. Start with Client.

export { Client } from "./client.js";
export { Conflict } from "./conflict.js";
export { Entry, Sibling } from "./entry.js";
export {
  AccessError, CommittedError, ConflictError, FunctionError, KvnodeError, LockHeldError, LockLostError, NotFoundError,
  OutcomeUnknownError, PartialWriteError, StaleContextError, UnavailableError, UnconfirmedSaveError,
} from "./errors.js";
export { Edit, EditGroup, FeedEdit, Revision, UndoneKey, UndoReport } from "./history.js";
export { Lock } from "./lock.js";
export { Reply } from "./reply.js";
export { Spaces } from "./spaces.js";
export { Table } from "./table.js";
export * from "./types.js";
export { Watch } from "./watch.js";

/** @typedef {import("./overlaps.js").OverlapReport} OverlapReport */

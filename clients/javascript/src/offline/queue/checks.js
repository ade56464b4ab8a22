// What a node has to check beyond a write itself. In Go, these rules are in checks.go.

import { toBase64 } from "../../encoding.js";
import { creationOf } from "../feed-codec.js";
import { idOf, keyBytes } from "../wire.js";
import { contextToSend, isRebased } from "./links.js";

/** @import { Records } from "./records.js" */
/** @import { Write } from "./types.js" */

const MAX_SOURCES = 16;

/**
 * Returns what follows the context of a write that is being sent.
 * @type {(records: Records, write: Write) => string}
 */
export function checksOf(records, write) {
  return (write.unanswered > 1 ? " repeated" : "") + originChecksOf(records, write);
}

/**
 * Returns the checks of a write whose key has a kept one, or else "". They are all that a resent write has.
 * @type {(records: Records, write: Write) => string}
 */
export function keptChecksOf(records, write) {
  const kept = records.firstKept(idOf(write));
  if (!kept) return "";
  if (!write.isResent) return ` after=${kept.answer.context}`;
  return `${kept.isRepeated ? " repeated" : ""} resent${kept.sources}`;
}

/**
 * Returns the checks that say where a write's value comes from: other keys, and its author's last read.
 * @type {(records: Records, write: Write) => string}
 */
export function originChecksOf(records, write) {
  const namesVersion = write.context && !isRebased(write);
  const seen = write.base && write.lastRead && !namesVersion ? ` seen=${write.lastRead}` : "";
  return sourcesOf(records, write).slice(0, MAX_SOURCES).join("") + seen;
}

/**
 * Names the keys of the cluster from which moves have brought a put's value. If a was moved to b and then to c, the
 * source of c is a.
 * @type {(records: Records, put: Write) => string[]}
 */
function sourcesOf(records, put) {
  if (!put.value) return [];
  return records.movesTo(idOf(put)).filter(({ position }) => position > startOf(put)).flatMap((move) => {
    const writes = records.undeliveredOf(idOf(move));
    const creation = writes.find((write) => !write.base && startOf(write) < startOf(put));
    if (creation) return sourcesOf(records, creation);
    const [context, created] = contextToSend(writes[0]).split("@");
    return ` ${created ?? creationOf(context)}:${toBase64(keyBytes(move.key))}`;
  });
}

/** @param {Write} write */
function startOf({ firstPosition, position }) {
  return firstPosition ?? position;
}

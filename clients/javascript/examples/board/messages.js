// Says what went wrong in the words of the board. An error's own message is for developers.

import { OutcomeUnknownError } from "kvnode";

const OFFLINE = "This needs a connection. Try again when you are online.";
const TOO_LARGE = "It is too large.";
const FALLBACK = "Something went wrong. Please try again later.";

/** By the code of an error, the reason of a blocked write, or the name of a browser's exception. */
const MESSAGES = new Map(Object.entries({
  unreachable: OFFLINE,
  not_ready: OFFLINE,
  unauthenticated: "Your login has ended. Please log in again.",
  other_user: "Someone else has logged in here. Please log in again.",
  other_cluster: "The server has been replaced. Log out to start over.",
  forbidden: "You are not allowed to do this.",
  no_space: "This board is no longer shared with you.",
  no_space_member: "This person is no longer a member.",
  no_invitation: "This invitation is no longer valid. Ask for a new link.",
  last_owner: "Make someone else an owner first.",
  space_limit: "You have reached the limit for sharing.",
  too_many_requests: "That was too much at once. Please try again later.",
  quota_exceeded: "Your storage is full.",
  too_large: TOO_LARGE,
  value_too_large: TOO_LARGE,
  request_too_large: TOO_LARGE,
  invalid_value: "The server does not accept what it contains.",
  conflict: "This is no longer possible, because the board has changed since.",
  not_found: "This no longer exists.",
  erased: "It has been deleted permanently.",
  table_replaced: "The server has been reset since.",
  stale_context: "It builds on a change that was discarded.",
  diverged: "The server may already have it. Please check the board.",
  QuotaExceededError: "This device is out of space.",
}));

/** PlainError has a message that is already meant for people. */
export class PlainError extends Error {}

/** @param {any} error */
export function explainError(error) {
  if (error instanceof PlainError) return error.message;
  if (/this account is blocked/.test(error?.message)) return "Your account is blocked."; // no login helps
  if (error instanceof OutcomeUnknownError) return "No answer came. Please check whether it has worked.";
  return MESSAGES.get(error?.code) ?? MESSAGES.get(error?.name) ?? MESSAGES.get(error?.cause?.name) ?? FALLBACK;
}

/** @param {{reason?: string}} write A blocked write. */
export function explainRefusal({ reason = "" }) {
  if (reason === "forbidden") return "You are no longer allowed to change this board.";
  return MESSAGES.get(reason) ?? "It will be tried again.";
}

// Shows the states of conflicts and the verdicts of handlers.

import { field, keyOf, printable } from "../lib/bytes.js";
import { explainReason } from "../lib/format.js";
import { comparison } from "./comparison.js";
import { fill, h } from "./dom.js";
import { url } from "./router.js";
import { preview } from "./value.js";
import { badge } from "./widgets.js";

/** @type {Record<string, [Tone, string] | undefined>} */
const STATES = {
  pending: ["info", "The handler has not run yet."],
  resolved: ["good", "Readers get the verdict. The siblings are kept until you settle them or write the key again."],
  kept: ["warn", "No handler has decided, so readers get the newest sibling. Pick one, or write another value."],
  failed: ["bad", "The handler returned an error, so readers get the newest sibling."],
  quarantined: ["bad", "The handler crashed, so readers get the newest sibling. Roll it back, or resolve by hand."],
  disabled: ["warn", "The table's handler is disabled, so readers get the newest sibling."],
  unavailable: ["warn", "The handler cannot run on this node at the moment."],
  by_hand: ["neutral", "This conflict was resolved by hand."],
  settled: ["neutral", "The verdict was stored as the only version."],
  overwritten: ["neutral", "Another write has ended this conflict."],
};

/** @type {Record<string, string | undefined>} */
const VERDICTS = {
  "delete": "Deleted", "keep": "All siblings kept", "error": "Error", "trap": "Trapped (crashed)", "": "No verdict",
};

/** @param {string} state */
export function stateBadge(state) {
  return badge(STATES[state]?.[0] ?? "neutral", state.replace("_", " "));
}

/** @param {string} state */
export function explainState(state) {
  return STATES[state]?.[1];
}

/**
 * @param {string} title
 * @param {Outcome} outcome
 * @returns {import("./comparison.js").Column}
 */
export function outcomeColumn(title, outcome) {
  const summary = VERDICTS[outcome.state === "kept" ? "keep" : outcome.verdict];
  return {
    title,
    tone: ["error", "trap"].includes(outcome.verdict) ? "bad" : "info",
    value: summary ? undefined : field(outcome, "value"),
    placeholder: [h("strong", summary ?? preview(outcome)), explainReason(outcome.reason)],
  };
}

/**
 * Lists conflicts on which two handlers disagree. Each is compared only when it is opened.
 * @param {string} table
 * @param {Omit<Replayed, "changed">[]} differences
 * @param {string} title Names the second handler.
 * @param {string} [firstTitle]
 */
export function differenceList(table, differences, title, firstTitle = "Recorded verdict") {
  return differences.map(({ id, before, after, ...key }, i) => {
    const body = h("div.stack.padded");
    const ontoggle = () => fill(body,
      comparison([{ ...outcomeColumn(firstTitle, before), tone: "neutral" }, outcomeColumn(title, after)]),
      h("a", { href: url(["conflicts"], { table, id, show: "open" }) }, "Open the conflict"));
    return h("details", { id, ontoggle, open: i === 0 }, h("summary.mono", printable(keyOf(key))), body);
  });
}

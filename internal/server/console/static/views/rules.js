// A table's merge rules, which are its handler's configuration. They are saved only after a preview.
//
// The preview replays the recorded conflicts twice, with the current rules and with the new ones. A recorded
// verdict would be no measure, because it may come from earlier rules or another handler.

import { client, get, may, send } from "../lib/api.js";
import { field } from "../lib/bytes.js";
import { count, plural } from "../lib/format.js";
import { command } from "../ui/command.js";
import { button, openDialog } from "../ui/controls.js";
import { fill, h } from "../ui/dom.js";
import { differenceList } from "../ui/outcome.js";
import { explainRule, parseRules, rulesEditor, ruleWarnings } from "../ui/rules.js";
import { card, dataTable, empty, notice } from "../ui/widgets.js";
import { refusal } from "./manage.js";

const MAX_REPLAYED = 200;

/**
 * @param {AbortSignal} signal
 * @param {string} table
 * @param {Handler} handler
 * @param {User} user
 */
export function rulesCard(signal, table, handler, user) {
  return card("Merge rules", describeRules(handler), may(user, "admin")
    ? button("Edit the rules", () => editRules(signal, table, handler))
    : refusal(user, "admin", table));
}

/** @param {Handler} handler */
function describeRules({ plugin, config }) {
  if (!config) return empty("No rules", `${plugin} merges in its default way.`);
  const rules = plugin === "json-merge" && parseRules(config);
  if (!rules) return h("div.padded", h("pre.value", config));
  return dataTable(["Path", "Rule", "Effect"], rules.map(([path, rule]) =>
    [path ? h("code", path) : "the whole document", h("code", rule), explainRule(rule)]));
}

/**
 * @param {AbortSignal} signal
 * @param {string} table
 * @param {Handler} handler
 */
function editRules(signal, table, handler) {
  const editor = rulesEditor(handler.plugin, handler.config ?? "");
  const [result, line] = [h("div.contents"), h("div.contents")];
  /** @type {string | undefined} The rules whose preview is shown. */
  let previewed;
  const fields = h("div.stack.table-form", editor.element, line, result);
  const dialog = openDialog(`Merge rules of ${table}`, fields, "Preview", async () => {
    const config = editor.read();
    await checkUnchanged(signal, table, handler);
    if (config === previewed) {
      await client.table(table).alter({ handlerConfig: config });
      return `The merge rules of ${table} are saved.`;
    }
    // The warnings come first, because the handler refuses "$.items" without saying what to write instead.
    const warnings = await ruleWarnings(signal, table, handler.plugin, config);
    if (config === editor.read() && warnings.length > 0) show(undefined, warnings);
    const findings = await preview(signal, table, config);
    if (config === editor.read()) show(config, [warnings, findings]);
  });
  /** @type {(config: string | undefined, findings: Child) => void} */
  const show = (config, findings) => {
    previewed = config;
    fill(result, findings);
    dialog.querySelector("button.primary")?.replaceChildren(config === undefined ? "Preview" : "Save");
  };
  const edited = () => {
    const config = editor.read();
    fill(line, command("table alter", [table], { "handler-config": config, "no-handler-config": !config }));
    show(undefined, h("p.muted", "Before you save, a preview shows which recorded conflicts would end differently."));
  };
  editor.element.addEventListener("input", edited);
  edited();
}

/**
 * Saving replaces all rules, so it must not undo what somebody else has saved since the form was opened.
 * @param {AbortSignal} signal
 * @param {string} table
 * @param {Handler} opened
 */
async function checkUnchanged(signal, table, opened) {
  /** @type {TableInfo} */
  const { active } = await get(signal, ["tables", table]);
  if (active?.plugin !== opened.plugin || active.config !== opened.config) {
    throw new Error("the handler or its rules have changed since you opened this form: cancel, and edit them again");
  }
}

/**
 * @param {AbortSignal} signal
 * @param {string} table
 * @param {string} config
 */
async function preview(signal, table, config) {
  /** @type {(query: object) => Promise<Replayed[]>} */
  const replay = async (query) => {
    const json = { table, limit: MAX_REPLAYED, ...query };
    return (await send("POST", ["replay"], { json, readOnly: true, signal })).replayed;
  };
  const proposed = await replay({ handler_config: config });
  const current = new Map((await replay({})).map(({ id, after }) => [id, after]));
  const pairs = proposed.flatMap((one) => {
    const before = current.get(one.id);
    return before ? [{ ...one, before }] : [];
  });
  const compared = pairs.filter(({ before, after }) => before.state !== after.state || [before, after].every(isKnown));
  const numUnknown = pairs.length - compared.length;
  return [
    report(table, compared, proposed.length < MAX_REPLAYED ? "recorded conflict" : "recent conflict"),
    numUnknown > 0 && notice("neutral", `${plural(numUnknown, "other conflict")} could not be compared.`),
  ];
}

/**
 * @param {string} table
 * @param {Replayed[]} compared
 * @param {string} noun
 */
function report(table, compared, noun) {
  if (compared.length === 0) {
    return notice("neutral", "The handler accepts these rules. This node has no conflicts to try them on.");
  }
  const changed = compared.filter(({ before, after }) => resultOf(before) !== resultOf(after));
  const tried = plural(compared.length, noun);
  if (changed.length === 0) return notice("good", `No result would change (${tried} tried).`);
  const numFailing = changed.filter(({ after }) => after.state !== "resolved").length;
  return [
    notice(numFailing > 0 ? "warn" : "info",
      h("strong", `${count(changed.length)} of ${tried} would end differently. `),
      numFailing > 0 && `${count(numFailing)} of them would need a person. `,
      "Saving changes what readers see of the keys that still have siblings."),
    h("div.card.differences", differenceList(table, changed, "New result", "Current result")),
  ];
}

/**
 * A replay leaves out values beyond its limit in bytes, and those of merges that were not recorded to their end.
 * @param {Outcome} outcome
 */
function isKnown(outcome) {
  return outcome.verdict !== "value" || field(outcome, "value") !== undefined;
}

/** @param {Outcome} outcome */
function resultOf({ state, verdict, value, value_base64: base64 }) {
  return JSON.stringify([state, verdict, value, base64]);
}

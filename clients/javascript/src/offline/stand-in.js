// A plugin with rules may not have arrived, or may fail. If the page then showed only the last save, that would hide
// all that the person has saved from another form. So json-merge stands in, with the table's built-in rules. Where a
// function would decide, the newer change is shown until the cluster has merged both. The result is never sent.
// In Go, this is in internal/node/replica/merger.go.

import { exactHandlerOf, handlerOf, settingsOf } from "./handler.js";

/** @import { Described } from "./handler-loads.js" */
/** @import { Edit, Handler } from "./handler.js" */

/** The stand-in's key among the handlers, which no plugin can have as its name. */
export const STAND_IN = "(stand-in)";

/**
 * Returns the merge of a save, null for a delete, or undefined if the saved value is to be shown.
 * @param {Map<string, Handler>} handlers
 * @param {Described & {config?: string, runRules?: string, removalsWin?: boolean}} table
 * @param {Edit} edit
 */
export function mergeToShow(handlers, table, edit) {
  const { config, runRules, removalsWin } = table;
  const standIn = table.handlerHasRules ? handlers.get(STAND_IN) : undefined;
  // The node names no rules for a plugin that 0.4.0 has built, or while a member runs 0.4.0.
  const rules = () => runRules ?? exactHandlerOf(handlers, table)?.rulesWith?.(config) ?? config;
  const attempts = [
    () => handlerOf(handlers, table)?.merge({ ...edit, ...settingsOf(table) }),
    () => standIn?.merge({ ...edit, removalsWin, config: automatic(rules()) }),
    // The plugin has not arrived either, and the table's configuration may be the plugin's own.
    () => standIn?.merge({ ...edit, removalsWin }),
  ];
  for (const attempt of attempts) {
    const merged = attempt();
    if (merged !== undefined) return merged;
  }
  return undefined;
}

/**
 * Returns the rules that json-merge applies by itself.
 * @param {string} [rules]
 */
function automatic(rules) {
  const isAutomatic = (/** @type {string} */ name) => !/^(own$|manual$|from:)/.test(name);
  try {
    const all = Object.entries(JSON.parse(rules ?? "")).map(([path, one]) => [path, [one].flat().filter(isAutomatic)]);
    return JSON.stringify(Object.fromEntries(all.filter(([, names]) => names.length > 0)));
  } catch {
    return "";
  }
}

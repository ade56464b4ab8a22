// Hides the runs of typed text in JSON that people compare or edit. It works on the text, as json.js does, and knows
// only the layout that pages write, in which the runs directly follow their string.

const RUNS = /^(?:~?[0-9a-f]{8}\.\d{1,7}\.\d{1,7}\.[0-9a-f]{8}(?: |$)){1,1024}$/;
const STRING = String.raw`"(?:[^"\\]|\\.)*"`;
/** It matches any other string too, so that it never starts within one. */
const MEMBER = new RegExp(
  String.raw`("(?:[^"\\]|\\.)*)"\s*:\s*(${STRING})(\s*,\s*\1~"\s*:\s*(?:"([^"\\]*)")?)?|${STRING}`, "g");

/**
 * Returns a document without its runs. `restore` gives them back to the strings that an edit has left as they were.
 * @param {string} document Valid JSON.
 * @returns {{text: string, restore: (edited: string) => string}}
 */
export function hideRuns(document) {
  /** @type {Map<string, string[]>} What has followed each string, by its name and text. */
  const hidden = new Map();
  const text = document.replace(MEMBER, (whole, name, string, next = "", runs = "") => {
    const isHidden = RUNS.test(runs);
    if (!hidden.has(name + string)) hidden.set(name + string, []);
    hidden.get(name + string)?.push(isHidden ? next : "");
    return isHidden ? whole.slice(0, -next.length) : whole;
  });
  if (text === document) return { text, restore: (edited) => edited };
  const restore = (/** @type {string} */ edited) => {
    const left = structuredClone(hidden);
    return edited.replace(MEMBER, (whole, name, string, next) => {
      const runs = left.get(name + string)?.shift() ?? "";
      return next ? whole : whole + runs;
    });
  };
  return { text, restore };
}

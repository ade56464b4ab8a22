// Checks JSON and lays it out. It works on the text, because parsing would round large numbers and drop
// repeated fields.

const TOKEN = /"(?:[^"\\]|\\.)*"|[{}[\],:]|[^\s{}[\],:]+/g;
const MAX_INDENT = 20;

/**
 * Reports whether text is a JSON object or array.
 * @param {string} text
 */
export function isDocument(text) {
  return /^\s*[{[]/.test(text) && !jsonProblem(text);
}

/**
 * Says why text is not JSON, and where if the browser tells.
 * @param {string} text
 */
export function jsonProblem(text) {
  try {
    JSON.parse(text);
    return undefined;
  } catch (error) {
    const { message } = /** @type {Error} */ (error);
    const offset = Number(/ at position (\d+)/.exec(message)?.[1] ?? text.length);
    const reason = message.replace(/( in JSON)? at position \d+| is not valid JSON$/, "");
    return { offset, message: reason.replace(/\s+/g, " ") };
  }
}

/** @param {string} text Valid JSON. */
export function tokensOf(text) {
  return [...text.matchAll(TOKEN)];
}

/**
 * Changes only white space.
 * @param {string} text Valid JSON.
 */
export function indentJSON(text) {
  let depth = 0;
  const newline = (/** @type {number} */ step) => `\n${"  ".repeat(Math.min(depth += step, MAX_INDENT))}`;
  return text.replace(/"(?:[^"\\]|\\.)*"|\{\s*\}|\[\s*\]|[{}[\],:]|\s+/g, (token) => {
    switch (token) {
      case "{": case "[": return token + newline(1);
      case "}": case "]": return newline(-1) + token;
      case ",": return token + newline(0);
      case ":": return ": ";
      default: return token.startsWith('"') ? token : token.replace(/\s/g, "");
    }
  });
}

/**
 * Sorts the fields of all objects, so that a handler that reorders them shows no false differences.
 * @param {string} text Valid JSON.
 */
export function sortFields(text) {
  /** The members so far of each object or array that is open. */
  const open = [[""]];
  const append = (/** @type {string} */ part) => {
    const members = open[open.length - 1];
    members[members.length - 1] += part;
  };
  for (const [token] of text.matchAll(TOKEN)) {
    if (token === "{" || token === "[") open.push([""]);
    else if (token === ",") open.at(-1)?.push("");
    else if (token === "}") append(`{${open.pop()?.sort().join(",")}}`);
    else if (token === "]") append(`[${open.pop()?.join(",")}]`);
    else append(token);
  }
  return open[0][0];
}

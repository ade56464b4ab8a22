// A board is one JSON document. Lanes and cards have IDs, so json-merge follows them when they move.
// rules.json tells it to add votes up, and to merge texts as prose.

/** @typedef {{id: string, text: string, votes: number}} Card */
/** @typedef {{id: string, name: string, cards: Card[]}} Lane */
/** @typedef {{title: string, note: string, photo?: string, lanes: Lane[]}} Board */
/** @typedef {{place: string, before?: string, after?: string}} Difference Its values are JSON, and may be shortened. */

/** @returns {Board} */
export function newBoard() {
  const lanes = ["To do", "Doing", "Done"].map((name) => ({ id: crypto.randomUUID(), name, cards: [] }));
  return { title: "", note: "", lanes };
}

/**
 * @param {Board} board
 * @param {string} id
 */
export function findCard(board, id) {
  return /** @type {Card} */ (board.lanes.flatMap((lane) => lane.cards).find((card) => card.id === id));
}

/**
 * Returns the JSON Pointer of a card's text, which changes when cards move.
 * @param {Board} board
 * @param {string} id
 */
export function pointerToText(board, id) {
  const card = findCard(board, id), lane = board.lanes.findIndex(({ cards }) => cards.includes(card));
  return card && `/lanes/${lane}/cards/${board.lanes[lane].cards.indexOf(card)}/text`;
}

/**
 * @param {Board} board
 * @param {string} id
 */
export function removeCard(board, id) {
  for (const lane of board.lanes) lane.cards = lane.cards.filter((card) => card.id !== id);
}

/**
 * @param {Board} board
 * @param {string} id
 * @param {1 | -1} step
 */
export function moveCard(board, id, step) {
  const card = findCard(board, id);
  const target = board.lanes[board.lanes.findIndex((lane) => lane.cards.includes(card)) + step];
  removeCard(board, id);
  target.cards.push(card);
}

/** @param {{id: string}} card Its ID may be any text, even "note". */
export function partOf(card) {
  return `card:${card.id}`;
}

/**
 * Returns the parts that an edit has changed. A part is "title", "note", "photo", or that of a card.
 * @param {Board | null} before
 * @param {Board | null} after
 */
export function changedParts(before, after) {
  const old = contentsOfParts(before);
  return [...contentsOfParts(after)].filter(([part, content]) => old.get(part) !== content).map(([part]) => part);
}

/**
 * Returns a sentence for each part that an edit has changed.
 * @param {Board | null} before
 * @param {Board | null} after
 */
export function describeChanges(before, after) {
  if (!before || !after) return [`${after ? "Created" : "Deleted"} “${(after ?? before)?.title || "Untitled"}”`];
  const old = contentsOfParts(before), now = contentsOfParts(after);
  return [...new Set([...changedParts(before, after), ...changedParts(after, before)])].map((part) => {
    if (part === "photo") return "Changed the photo";
    if (!old.has(part)) return `Added ${now.get(part)}`;
    return now.has(part) ? `Changed ${old.get(part)} to ${now.get(part)}` : `Removed ${old.get(part)}`;
  });
}

/**
 * Returns sentences for the differences that a row of the history lists, each sentence once.
 * @param {Difference[]} differences
 */
export function describeDifferences(differences) {
  return [...new Set(differences.map((difference) => describeDifference(difference, differences)))];
}

/** @type {(difference: Difference, all: Difference[]) => string} */
function describeDifference({ place, before, after }, all) {
  const [, member = "", index] = /([^/]*?)(\/\d+)?$/.exec(place) ?? [];
  if (member === "cards") return index ? describeCard(after ?? before, Boolean(after), all) : "Reordered the cards";
  // While two people type in one text, each has a difference for every few letters.
  const isRepeated = all.filter((other) => other.place === place).length > 1;
  if (member === "photo" || (isRepeated && member !== "votes")) return `Changed the ${member}`;
  return `Changed the ${member} from ${before ?? "nothing"} to ${after ?? "nothing"}`;
}

/** @type {(json: string | undefined, isAdded: boolean, all: Difference[]) => string} */
function describeCard(json, isAdded, all) {
  const card = parseCard(json), name = card?.text ? `“${card.text}”` : "a card";
  const isMoved = card && all.some((other) => parseCard(isAdded ? other.before : other.after)?.id === card.id);
  if (isMoved) return `Moved ${name}`;
  return `${isAdded ? "Added" : "Removed"} ${name}`;
}

/** @type {(json?: string) => Card | undefined} */
function parseCard(json = "") {
  try {
    return JSON.parse(json);
  } catch {
    return undefined; // it is absent or shortened
  }
}

/** @param {Board | null} board */
function contentsOfParts(board) {
  const contents = new Map([["title", `“${board?.title}”`], ["note", `“${board?.note}”`], ["photo", board?.photo]]);
  for (const lane of board?.lanes ?? []) {
    for (const card of lane.cards) contents.set(partOf(card), `“${card.text}” (${lane.name}, ▲ ${card.votes})`);
  }
  return contents;
}

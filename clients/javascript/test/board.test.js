// The parts of the example board that need no browser. Run it from the root of the repository.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { pathToFileURL } from "node:url";
import { runInNewContext } from "node:vm";

const BOARD = "clients/javascript/examples/board";
const { changedParts, describeDifferences } = await import(pathToFileURL(`${BOARD}/board.js`));

test("a card with the ID note is not the note", () => {
  const board = (note) => ({ title: "", note, lanes: [{ id: "l", cards: [{ id: "note", text: "", votes: 0 }] }] });
  assert.deepEqual(changedParts(board("a"), board("b")), ["note"]);
});

test("a row between other people's edits names its cards, and tells a move from a removal", () => {
  const card = (id, text) => JSON.stringify({ id, text, votes: 0 });
  assert.deepEqual(describeDifferences([
    { place: "/note", before: '"Hi."', after: '"Hi. Be"' },
    { place: "/note", before: '"Hi. Be An"', after: '"Hi. Ben An"' },
    { place: "/lanes/0/cards/2", after: card("c3", "Paint") },
    { place: "/lanes/1/cards/0", before: card("c3", "Paint") },
    { place: "/lanes/0/cards/0", before: card("c1", "Print") },
    { place: "/lanes/2/cards/0", after: '{"id":"c9","text":"A very lo…' },
    { place: "/lanes/0/cards/1/votes", before: "3", after: "4" },
  ]), ["Changed the note", "Moved “Paint”", "Removed “Print”", "Added a card", "Changed the votes from 3 to 4"]);
});

/** Returns the service worker's response for a file that it has cached, or undefined if it leaves the request alone. */
function loadCachedFile(fetch, path = "app.js") {
  const listeners = {}, scope = "https://app.example.com/", request = { url: scope + path };
  const cache = { match: async () => new Response("cached"), put: (_, response) => response.text() };
  runInNewContext(readFileSync(`${BOARD}/service-worker.js`, "utf8"), {
    AbortController, AbortSignal, clearTimeout, fetch, performance, Response, setTimeout,
    addEventListener: (type, listener) => { listeners[type] = listener; },
    caches: { open: async () => cache },
    self: { registration: { scope } },
  });
  let response;
  listeners.fetch({ request, respondWith: (given) => { response = given; } });
  return response;
}

test("the service worker leaves a node's requests alone", () => {
  assert.equal(loadCachedFile(async () => new Response("value"), "v1/tables/code/keys/app.js"), undefined);
});

test("the service worker answers from its cache if a body breaks off", async () => {
  const broken = new ReadableStream({ pull: (body) => body.error(new Error("cut")) });
  assert.equal(await (await loadCachedFile(async () => new Response(broken))).text(), "cached");
});

test("the service worker does not abort a response that a slow page has yet to read", async (t) => {
  const fetch = t.mock.fn(async () => new Response("new"));
  await loadCachedFile(fetch);
  await new Promise((resolve) => setTimeout(resolve, 2100));
  assert.equal(fetch.mock.calls[0].arguments[1].signal.aborted, false);
});

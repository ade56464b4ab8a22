// A shared board that works offline. It needs no server besides kvnode; README.md describes the files.

import { AccessError, Client, KvnodeError, StaleContextError } from "kvnode";
import { open } from "kvnode/offline";
import { changedParts, newBoard } from "./board.js";
import { showComments } from "./comments.js";
import { $, clone, element, ignoreRepeatedPresses, setChildren } from "./dom.js";
import { showHistory, showTrash } from "./history.js";
import { logOut, memberName, token, url, user } from "./login.js";
import { explainError, explainRefusal, PlainError } from "./messages.js";
import { learnNames } from "./names.js";
import { connectSwitch, switchedFetch } from "./network.js";
import { describeOverlap, partOfOverlap } from "./overlaps.js";
import { enterBoard, showPeople } from "./people.js";
import { loadPhoto, savePhoto } from "./photos.js";
import { acceptInvitation, invitationInURL, showSharing } from "./share.js";
import { showBoard } from "./view.js";

/** @import { Entry, Space } from "kvnode" */
/** @import { Editor, LostEntry, Overlap, PendingWrite, Status } from "kvnode/offline" */
/** @import { Board } from "./board.js" */
/** @typedef {{id?: number, text: string, actions: Record<string, () => unknown>}} Notice */

/** Waiting does not end these. For example, a demo that was started again is another cluster. */
const LASTING_ERRORS = ["other_cluster", "other_user", "unauthenticated"];
const PHOTO_RETRY_MS = 2000;

cachePage();
if (!user) {
  $("#login").hidden = false;
  for (const link of $("#login").querySelectorAll("a")) link.onclick = () => link.hash = location.hash;
  await new Promise(() => {}); // logging in loads the page again
}

const tables = ["boards", "comments", "presence"];
const store = await open({ url, user: String(user), token, tables, siblingValues: false, fetch: switchedFetch });
const boards = store.table("boards");
const client = new Client(url, { token, fetch: switchedFetch });
const photos = store.attachments("photos");

/** @type {Entry[]} All boards that the user may read. */
let entries = [];
/** @type {string | undefined} */
let chosenKey;
/** @type {Editor<Board> | undefined} */
let editor;
/** @type {Map<string, Editor<Board>>} That editor, and those of other boards that still have unsaved edits. */
const editors = new Map();
/** @type {Space[]} */
let spaces = [];
/** @type {string | undefined} The key of the shared board whose people and comments are shown. */
let room;
/** @type {WeakSet<Overlap>} Those for which the names have been asked for. */
const namedOverlaps = new WeakSet();
/** @type {string | undefined} */
let shownPhoto;
let photoTimer = 0;
/** @type {string | undefined} */
let failure;
/** @type {Map<string, HTMLElement>} */
let notices = new Map();
let wasConnected = false;

$("header").hidden = false;
$("#user").textContent = user;
$("#share").onclick = share;
$("#show-history").onclick = openHistory;
$("#show-trash").onclick = openTrash;
$("#delete").onclick = deleteBoard;
$("#logout").onclick = leave;
$("#photo input").onchange = addPhoto;
connectSwitch($("#network"), () => store.sync().catch(() => {})); // the status shows any failure
ignoreRepeatedPresses(".vote");
addEventListener("hashchange", chooseBoard);
addEventListener("hashchange", () => acceptInvitation(store).catch(showError));
addEventListener("unhandledrejection", (event) => {
  if (event.reason instanceof KvnodeError || event.reason instanceof PlainError) event.preventDefault(); // no bug
  showError(event.reason);
});
acceptInvitation(store).catch(showError);
showSpaces();

store.spaces.subscribe((all) => {
  spaces = [...all].sort((a, b) => a.name.localeCompare(b.name));
  showSpaces();
  chooseBoard();
  showMenu();
  render();
});
boards.subscribe({}, (all) => {
  if (store.status().closed) return; // after a logout, the page is about to be left
  entries = all;
  chooseBoard();
  showMenu();
  render();
  const unsaved = [...editors.values()].filter((one) => one.unsaved).map((one) => one.value);
  photos.retain([...unsaved, ...entries.map((entry) => entry.json())].flatMap((board) => board?.photo ?? []));
});
store.subscribe((status) => {
  if (status.closed) return void forgetUser();
  if (status.connected && !wasConnected) privatePrefix().catch(() => {}); // so that it is known offline
  wasConnected = status.connected;
  if (status.connected) nameOverlaps(status.overlaps);
  render();
});

async function chooseBoard() {
  const key = wantedKey();
  if (typeof key !== "string" || key === chosenKey) return;
  chosenKey = key;
  $("#menu").hidePopover();
  const kept = editors.get(key), next = kept ?? await boards.edit(key);
  const isSuperseded = key !== chosenKey || editors.get(key) !== kept;
  if (isSuperseded) return next.close();
  editor = next;
  editors.set(key, next);
  if (kept) render();
  else next.subscribe(render);
}

/** The URL names a board or a space. Without either, the first board is shown. */
function wantedKey() {
  if (!store.spaces.getSnapshot()) return undefined;
  const firstIn = (/** @type {string} */ prefix) => entries.find(({ key }) => String(key).startsWith(prefix))?.key;
  const named = invitationInURL() ? "" : keyInURL();
  if (named) return named.endsWith("/") ? firstIn(named) : entries.find(({ key }) => key === named)?.key;
  return chosenKey ?? firstIn(spaces[0]?.prefix ?? "") ?? firstIn("");
}

function keyInURL() {
  try {
    return decodeURIComponent(location.hash.slice(1));
  } catch {
    return ""; // such as #100%
  }
}

function hasUnsavedEdits() {
  return [...editors.values()].some((one) => one.unsaved);
}

function closeFinishedEditors() {
  for (const [key, one] of editors) {
    if (one === editor || one.unsaved) continue;
    one.close();
    editors.delete(key);
  }
}

function render() {
  closeFinishedEditors();
  const status = store.status(), board = editor?.value;
  $("#status").textContent = describe(status);
  $("#status").className = status.connected ? "online" : "offline";
  showNotices([
    ...failure ? [{ text: failure, actions: { OK: () => showFailure(undefined) } }] : [],
    ...[...editors.values()].filter(needsNotice).map(editorNotice),
    ...status.error && LASTING_ERRORS.includes(status.error.code)
      ? [{ text: explainError(status.error), actions: { "Log out": leave } }] : [],
    ...status.blocked.map(blockedNotice),
    ...status.lost.map(lostNotice),
    ...status.overlaps.map(overlapNotice),
  ]);
  $("main").hidden = $("#delete").hidden = $("#show-history").hidden = !board;
  $("#nothing").hidden = Boolean(board) || !status.ready;
  enterRoom(String(editor?.key));
  if (!editor || !board) return;

  const key = String(editor.key);
  const pending = status.pending.filter((write) => write.key === key)
    .flatMap((write) => changedParts(write.base.json(), write.value.json()));
  const overlap = status.overlaps.filter((overlap) => overlap.key === key).flatMap((one) => partOfOverlap(one) ?? []);
  showBoard(board, editor, { pending, overlap });
  showRights(key);
  showPeople();
  showPhoto(board.photo);
}

/** @param {string} key */
function enterRoom(key) {
  const space = store.status().closed ? undefined : spaceOf(key), next = space && key;
  if (next === room) return;
  room = next;
  enterBoard(store, key, space, String(user));
  showComments(store, key, space);
}

/**
 * Decides only what the page offers. The nodes check every write.
 * @param {string} key
 */
function mayWrite(key) {
  return isPrivate(key) || (spaceOf(key)?.role ?? "reader") !== "reader";
}

/** @param {string} key */
function showRights(key) {
  const isReadOnly = !mayWrite(key);
  $("#space").textContent = spaceName(key) + (isReadOnly ? " · view only" : "");
  $("#share").hidden = !isPrivate(key) && !spaceOf(key);
  $("#photo input").disabled = isReadOnly;
  document.body.classList.toggle("read-only", isReadOnly);
  for (const field of $("main").querySelectorAll("textarea")) field.readOnly = isReadOnly;
  for (const button of $("main").querySelectorAll(".vote")) button.disabled = isReadOnly;
}

/** @param {Status} status */
function describe({ connected, ready, error, pending }) {
  const state = connected ? "Online" : error ? "Offline" : "Connecting";
  if (!ready) return state;
  return `${state} · ${pending.length > 0 ? `${pending.length} to deliver` : "all delivered"}`;
}

/**
 * @param {LostEntry} lost
 * @returns {Notice}
 */
function lostNotice(lost) {
  const discard = () => store.discard(lost), keep = () => createPrivateBoard(lost.value.json()).then(discard);
  const recover = () => store.recover(lost, { memberName });
  if (lost.attachment || lost.space) {
    const text = `The server has lost ${lost.space ? `who shares “${lost.value.json().name}”` : "a photo"}.`;
    return { text, actions: { Recover: recover, Discard: asking(discard) } };
  }
  if (lost.table === "comments") {
    const text = `The server has lost your comment “${lost.value.json()?.text}”.`;
    return { text, actions: { Recover: recover, Discard: asking(discard) } };
  }
  const actions = { Recover: recover, "Keep a private copy": keep, Discard: asking(discard) };
  return { text: `The server has lost recent changes to “${titleOf(lost.value)}”.`, actions };
}

/** @param {Editor<Board>} one The board of a space that the user has left simply disappears. */
function needsNotice({ error, unsaved }) {
  return error instanceof AccessError ? unsaved : Boolean(error);
}

/**
 * @param {Editor<Board>} failed
 * @returns {Notice}
 */
function editorNotice(failed) {
  const message = explainError(failed.error), retry = () => failed.flush().catch(() => {}); // the notice stays
  if (!failed.unsaved) return { text: message, actions: { Retry: retry } };
  const text = `A change to “${failed.value?.title || "Untitled"}” is not saved. ${message}`;
  const discard = () => failed.discard(), keep = () => createPrivateBoard(failed.value ?? newBoard()).then(discard);
  // The change was typed on top of one that has been discarded, so saving it again cannot succeed.
  const isStale = failed.error instanceof StaleContextError;
  return { text, actions: { ...isStale ? { "Keep a private copy": keep } : { Retry: retry }, Discard: asking(discard) } };
}

/**
 * @param {PendingWrite} write
 * @returns {Notice}
 */
function blockedNotice(write) {
  const discard = () => store.discard(write);
  const why = explainRefusal(write), actions = { Discard: asking(discard) };
  if (write.attachment) return { text: `A photo was refused. ${why}`, actions };
  if (write.table === "comments") {
    const { text } = write.value.json() ?? write.base.json() ?? {};
    return { text: `Your comment “${text}” was refused. ${why}`, actions };
  }
  const isValueRefused = /invalid_value|too_large|quota_exceeded/.test(write.reason ?? "");
  const keep = async () => {
    // What is shown has the edits of all tabs. The last write may have only those of one.
    const open = editors.get(String(write.key));
    const shown = open?.unsaved ? open.value : entries.find(({ key }) => key === write.key)?.json();
    await createPrivateBoard(shown ?? write.value.json());
    // A refused value is shown alone, and another tab may have edited the board since.
    const last = store.status().pending.filter(({ table, key }) => table === write.table && key === write.key).at(-1);
    const hasHiddenEdits = isValueRefused && last?.value.exists && last.id !== write.id;
    if (hasHiddenEdits) await createPrivateBoard(last.value.json());
    await discard();
  };
  // The editor's next save takes the place of a refused value.
  const advice = isValueRefused && !write.mayHaveCounted ? " Edit the board to correct it." : "";
  const text = `A change to “${titleOf(write.value)}” was refused. ${why}${advice}`;
  return { text, actions: { "Keep a private copy": keep, ...actions } };
}

/**
 * @param {Overlap} overlap
 * @returns {Notice}
 */
function overlapNotice(overlap) {
  const { table, key, place, outcome, winner, cut } = overlap;
  const entry = table === "boards" ? entries.find((one) => one.key === key) : undefined;
  const where = entry && key !== chosenKey && place.length > 0 ? `On “${titleOf(entry)}”: ` : "";
  const canRestore = outcome === "lost" && (winner.removed || !cut) && (table === "comments" || mayWrite(String(key)));
  const restore = { [winner.removed ? "Restore" : "Use mine"]: () => store.restore(overlap) };
  const actions = { ...canRestore && restore, OK: () => store.dismiss(overlap) };
  return { id: overlap.id, text: where + describeOverlap(overlap, entry?.json()), actions };
}

/** @param {Overlap[]} overlaps */
function nameOverlaps(overlaps) {
  const added = overlaps.filter((one) => !namedOverlaps.has(one) && spaceOf(String(one.key)));
  for (const one of added) namedOverlaps.add(one);
  for (const space of new Set(added.flatMap(({ key }) => spaceOf(String(key)) ?? []))) {
    learnNames(store, space).then(render);
  }
}

/** @param {() => unknown} discard */
function asking(discard) {
  return () => confirm("Discard this permanently?") && discard();
}

/** @param {Notice[]} list */
function showNotices(list) {
  notices = new Map(list.map(({ id, text, actions }) => {
    const name = JSON.stringify([id ?? text, Object.keys(actions)]), node = notices.get(name) ?? clone("notice");
    $("p", node).textContent = text;
    Object.entries(actions).forEach(([textContent, onclick], i) => {
      Object.assign(node.children[i + 1] ?? node.appendChild(element("button", { textContent })), { onclick });
    });
    return [name, node];
  }));
  setChildren($("#notices"), [...notices.values()]);
}

/** @param {Error} error */
function showError(error) {
  console.warn(error);
  showFailure(explainError(error));
}

/** @param {string | undefined} message */
function showFailure(message) {
  failure = message;
  for (const dialog of document.querySelectorAll("dialog")) dialog.close(); // it would cover the notice
  render();
}

function showMenu() {
  const sorted = [...entries].sort((a, b) => spaceName(String(a.key)).localeCompare(spaceName(String(b.key))));
  $("#boards").replaceChildren(...sorted.map((entry) => {
    const link = element("a", { href: `#${encodeURI(String(entry.key))}`, textContent: titleOf(entry) });
    link.append(element("small", { textContent: spaceName(String(entry.key)) }));
    return link;
  }));
}

function showSpaces() {
  $("#spaces").replaceChildren(
    element("button", { textContent: "Private", onclick: () => createPrivateBoard(newBoard()) }),
    ...spaces.filter(({ role }) => role !== "reader").map(({ prefix }) =>
      element("button", { textContent: spaceName(prefix), onclick: () => createBoard(prefix, newBoard()) })));
}

async function privatePrefix() {
  const prefix = localStorage.getItem(`prefix:${user}`)
    ?? (await client.whoami()).grants.map((grant) => grant.prefix ?? "").find(isPrivate);
  if (!prefix) throw new Error("The issuer does not grant boards:user/{sub}/.");
  localStorage.setItem(`prefix:${user}`, prefix);
  return prefix;
}

/**
 * @param {string} prefix
 * @param {Board} board
 */
async function createBoard(prefix, board) {
  const key = prefix + crypto.randomUUID();
  await boards.put(key, board);
  location.hash = encodeURI(key);
}

/** @param {Board} board */
async function createPrivateBoard(board) {
  return createBoard(await privatePrefix(), board);
}

async function openHistory() {
  const key = String(chosenKey), space = spaceOf(key);
  if (space) await learnNames(store, space);
  await showHistory({ boards, mayWrite }, key);
}

async function openTrash() {
  await Promise.all(spaces.map((space) => learnNames(store, space)));
  await showTrash({ boards, mayWrite }, [await privatePrefix(), ...spaces.map((one) => one.prefix)]);
}

async function deleteBoard() {
  const key = String(editor?.key), title = editor?.value?.title || "Untitled";
  const question = `Delete “${title}”${isPrivate(key) ? "" : " for everyone"}? You can restore it from the trash.`;
  if (confirm(question)) await boards.delete(key);
}

async function share() {
  if (!editor) return;
  $("#share").disabled = true; // a double click would create two spaces
  try {
    await showSharing(store, spaceOf(String(editor.key)) ?? await moveToNewSpace(editor), showError);
  } finally {
    $("#share").disabled = false;
  }
}

/** @param {Editor<Board>} source A private board. */
async function moveToNewSpace(source) {
  const { title, photo } = source.value ?? newBoard();
  const blob = photo && await loadPhoto(photos, photo).catch(() => undefined); // that of a kept copy may be unreadable
  const name = title.replace(/\s+/g, " ").trim().slice(0, 40) || "Untitled";
  const space = await store.spaces.create({ name, memberName });
  const key = space.prefix + crypto.randomUUID();
  await source.flush();
  await boards.move(source.key, key);
  location.hash = key;
  if (blob) await setPhoto(key, blob, space);
  return space;
}

/** @param {Entry} entry */
function titleOf(entry) {
  return entry.json()?.title || "Untitled";
}

/** @param {string} key */
function isPrivate(key) {
  return key.startsWith("user/");
}

/** @param {string} key */
function spaceOf(key) {
  return spaces.find(({ prefix }) => key.startsWith(prefix));
}

/** @param {string} key */
function spaceName(key) {
  const space = spaceOf(key);
  if (space) return `Shared in ${space.name}`;
  return isPrivate(key) ? "Private" : "No longer shared with you";
}

async function addPhoto() {
  const target = editor?.key, [file] = $("#photo input").files;
  if (!target || !file) return;
  $("#photo input").value = "";
  await setPhoto(String(target), file);
}

/** @type {(target: string, file: Blob, space?: Space) => Promise<void>} */
async function setPhoto(target, file, space = spaceOf(target)) {
  // In a space, the key names the uploader, so that no other writer can replace or delete the photo.
  const key = (space?.authorPrefix ?? `${target}/`) + crypto.randomUUID();
  await savePhoto(photos, key, file);
  // By now, the person may have left the board, which closes its editor.
  await boards.modify(target, (entry) => entry.exists ? { ...entry.json(), photo: key } : null);
}

/** @param {string | undefined} key */
async function showPhoto(key) {
  const image = $("#photo img");
  if (key === shownPhoto) return;
  shownPhoto = key;
  image.hidden = true;
  const blob = key && await loadPhoto(photos, key).catch(() => undefined);
  if (key !== shownPhoto) return;
  if (!blob) {
    // A board may arrive before its photo.
    shownPhoto = undefined;
    clearTimeout(photoTimer);
    if (key) photoTimer = setTimeout(render, PHOTO_RETRY_MS);
    return;
  }
  URL.revokeObjectURL(image.src);
  Object.assign(image, { src: URL.createObjectURL(blob), hidden: false });
}

/** Runs in every tab, since each may store something until its store is closed. */
async function forgetUser() {
  await store.destroy(); // leaving the page would interrupt that
  for (const name of ["prefix", "offline"]) localStorage.removeItem(`${name}:${user}`);
  logOut();
}

async function leave() {
  const force = store.status().pending.length + store.status().lost.length > 0 || hasUnsavedEdits();
  if (force && !confirm("Some of your changes have not been delivered. Log out and lose them?")) return;
  await store.destroy({ force }); // this closes the store in all tabs
}

/** Tells the service worker about each file that the page loads, including those from before it started. */
async function cachePage() {
  await navigator.serviceWorker.register("service-worker.js");
  const { active } = await navigator.serviceWorker.ready;
  new PerformanceObserver((list) => active?.postMessage(list.getEntries().map(({ name }) => name)))
    .observe({ type: "resource", buffered: true });
}

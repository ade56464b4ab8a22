// Connects a text field to a string in an editor's document. Between any two events, the field shows that string.
//
// The exception is a composition, as of Japanese or of any word on Android, which a change of the field's value would
// end. The editor keeps taking in other people's changes, but the field misses those of its string until the end.
// Meanwhile, each input is carried over to its place in the editor's string.
//
// Whatever is typed gets IDs (runs.js). They are saved with the string, and the caret follows them (matching.js).

import { diff, spliceBetween } from "./diff.js";
import { Editor } from "./editor.js";
import { FieldText } from "./field-text.js";
import { Matching } from "./matching.js";
import { canSetAt, parsePointer, toPointer, valueAt } from "./pointer.js";
import { isAnonymous, TypedText, Typist } from "./runs.js";
import { follow } from "./splices.js";
import { UndoHistory } from "./undo.js";

/** @import { Splice } from "./splices.js" */
/**
 * TextField is a textarea or an input. It is spelled out, so that programs for Node.js need no types of the DOM.
 * @typedef {object} TextField
 * @property {string} value
 * @property {boolean} readOnly
 * @property {number} scrollTop
 * @property {number} scrollLeft
 * @property {number | null} selectionStart
 * @property {number | null} selectionEnd
 * @property {string | null} selectionDirection
 * @property {(start: number, end: number, direction?: any) => void} setSelectionRange
 * @property {(type: string, listener: (event: any) => void, options: {signal: AbortSignal}) => void} addEventListener
 */

/** A pause of this length starts a new step for undo. */
const PAUSE_MS = 1000;
/**
 * More runs than this are dropped, when typing resumes in a string that has not changed for REST_MS. Nobody's edit of
 * it is on its way then, unless they are offline.
 */
const MANY_RUNS = 256, REST_MS = 5000;

/**
 * Shows a string of a document in a textarea or an input, and saves what is typed there. The selection, a composition
 * and one's own undo survive other people's changes. It throws if the string lacks the rule prose.
 * @example bindText(document.querySelector("textarea"), await boards.edit("team/7/plan"), "/note");
 * @template T
 * @param {TextField} element
 * @param {Editor<T>} editor
 * @param {string | ((value: T) => string | undefined)} pointer A JSON Pointer, which is "" in a table with text-merge.
 *   For an element of an array, which may move, give a function. While that returns nothing, the field is read-only.
 * @returns {() => void} Disconnects the field.
 */
export function bindText(element, editor, pointer) {
  if (typeof element?.selectionStart !== "number") throw new TypeError("bindText needs a textarea or a text input");
  if (!editor?.subscribe) throw new TypeError("bindText needs an editor: await table.edit(key)");
  const fixedPath = typeof pointer === "function" ? undefined : parsePointer(pointer);
  const findPath = () => {
    if (typeof pointer !== "function" || editor.value === null) return fixedPath;
    const found = pointer(editor.value);
    return found === undefined ? undefined : parsePointer(found);
  };
  checkRule(editor, findPath());
  const binding = new TextBinding(element, editor, findPath);
  return () => binding.close();
}

/**
 * @param {Editor} editor
 * @param {string[] | undefined} path
 */
function checkRule(editor, path) {
  if (!path || !Editor.rules(editor).losesTyping(path)) return;
  const rule = JSON.stringify({ [toPointer(path)]: "prose" });
  throw new TypeError("bindText needs the rule prose, or one of two typists would lose: " +
    `add ${rule} to the table's handler configuration, with * for an index`);
}

class TextBinding {
  #field;
  #editor;
  #findPath;
  #unsubscribe;
  #controller = new AbortController();
  #history = new UndoHistory();
  #generation = 0;
  #numReceived = 0;
  /** The field's text after the last event. */
  #text;
  #typist = new Typist();
  /** The field's stored string. */
  #typed;
  /** The editor's string. It is the same object, unless the field has missed a change. */
  #latest;
  /** @type {string | undefined} The runs that the editor has for it. */
  #member;
  #changedAt = 0;
  #hasReportedRule = false;
  #hasMadeReadOnly = false;
  /** @type {{type: string, at: number} | undefined} */
  #lastInput;
  /** @type {number | undefined} The start of the selection that the next input replaces, if it is not empty. */
  #selected;
  /** @type {"none" | "open" | "ending"} */
  #composition = "none";

  /**
   * @param {TextField} field
   * @param {Editor} editor
   * @param {() => string[] | undefined} findPath
   */
  constructor(field, editor, findPath) {
    this.#field = field;
    this.#editor = editor;
    this.#findPath = findPath;
    this.#text = new FieldText(field.value, field.value);
    this.#typed = TypedText.read(field.value);
    this.#latest = this.#typed;
    const options = { signal: this.#controller.signal };
    field.addEventListener("input", (event) => this.#noteInput(event), options);
    field.addEventListener("keydown", (event) => this.#revert(event, commandOfKey(event)), options);
    field.addEventListener("beforeinput", (event) => this.#expectInput(event), options);
    field.addEventListener("compositionstart", () => { this.#composition = "open"; }, options);
    field.addEventListener("compositionend", () => this.#endComposition(), options);
    field.addEventListener("blur", () => this.#endComposition(), options);
    this.#unsubscribe = editor.subscribe(() => this.#show());
  }

  close() {
    this.#controller.abort();
    this.#unsubscribe();
    this.#setWritable(true);
  }

  #show() {
    const { path, text = "" } = this.#locate(), { generation } = this.#editor;
    const isSameDocument = generation === this.#generation, isNew = text !== this.#latest.text;
    // The page's own change cannot wait, as when a button has sent the text and cleared it.
    const numReceived = Editor.numReceived(this.#editor), isChangedByPage = isNew && numReceived === this.#numReceived;
    this.#generation = generation;
    this.#numReceived = numReceived;
    const member = path && Editor.runsAt(this.#editor, path);
    if (isNew || member !== this.#member) this.#setLatest(TypedText.read(text, member), member);
    // The rules may be known only now, or a function has found the string only now.
    const losesTyping = path !== undefined && Editor.rules(this.#editor).losesTyping(path);
    this.#setWritable(path !== undefined && !losesTyping);
    // Undo must not bring back the words that were removed from an erased text.
    if (!isSameDocument) this.#history = new UndoHistory();
    const keepsComposition = this.#composition !== "none" && path !== undefined && isSameDocument && !isChangedByPage;
    if (!keepsComposition && this.#typed !== this.#latest) this.#setField();
    if (losesTyping) this.#reportRule(path);
  }

  /**
   * Throws only once. The editor reports that like any exception of a listener.
   * @param {string[]} path
   */
  #reportRule(path) {
    if (this.#hasReportedRule) return;
    this.#hasReportedRule = true;
    checkRule(this.#editor, path);
  }

  /**
   * @param {TypedText} latest
   * @param {string | undefined} member
   */
  #setLatest(latest, member) {
    this.#latest = latest;
    this.#member = member;
    this.#changedAt = Date.now();
  }

  #setField() {
    const field = this.#field, { selectionStart, selectionEnd, selectionDirection, scrollTop, scrollLeft } = field;
    const old = this.#text, { text } = this.#latest;
    if (text !== old.stored) field.value = text;
    this.#text = new FieldText(text, field.value);
    const { change, caret: end } = this.#compare(old, selectionEnd ?? 0);
    this.#typed = this.#latest;
    if (text === old.stored && end === selectionEnd) return;
    // The composition is over, and a browser need not send an event for that.
    if (old.shown !== this.#text.shown) this.#composition = "none";
    this.#history.rebase(change);
    // A caret stays with the text before it, and a selection does not grow at its ends.
    const start = selectionStart === selectionEnd ? end : Math.min(follow(selectionStart ?? 0, change, "after"), end);
    field.setSelectionRange(start, end, selectionDirection);
    Object.assign(field, { scrollTop, scrollLeft });
  }

  /**
   * Returns how the shown text has changed, and where a caret is now.
   * @param {FieldText} old
   * @param {number} caret
   */
  #compare(old, caret) {
    const now = this.#text;
    if (this.#latest.runs.every(isAnonymous)) {
      const change = diff(old.shown, now.shown);
      return { change, caret: follow(caret, change, "before") };
    }
    const matching = new Matching(this.#typed, this.#latest);
    const isShownAsStored = old.stored === old.shown && now.stored === now.shown;
    return {
      change: isShownAsStored ? matching.splices() : diff(old.shown, now.shown),
      caret: now.shownPosition(matching.follow(old.storedPosition(caret))),
    };
  }

  /** Finds the string, or the place for one. Typing must not replace an object or a number. */
  #locate() {
    const path = this.#findPath(), { value } = this.#editor;
    if (!path || !canSetAt(value, path)) return {};
    const text = valueAt(value, path) ?? "";
    return typeof text === "string" ? { path, text } : {};
  }

  /** @param {boolean} isWritable */
  #setWritable(isWritable) {
    const isSetByPage = this.#field.readOnly && !this.#hasMadeReadOnly;
    if (isSetByPage) return;
    this.#hasMadeReadOnly = !isWritable;
    this.#field.readOnly = !isWritable;
  }

  /** @param {InputEvent} event */
  #expectInput(event) {
    const { selectionStart, selectionEnd } = this.#field;
    this.#selected = selectionStart === selectionEnd ? undefined : selectionStart ?? undefined;
    this.#revert(event, event.inputType);
  }

  /** @param {InputEvent} event */
  #noteInput({ inputType }) {
    const { value, selectionEnd } = this.#field, last = this.#lastInput, at = Date.now();
    const before = this.#text.shown, selected = this.#selected;
    this.#selected = undefined;
    if (value === before) return;
    const splice = spliceBetween(before, value, selectionEnd ?? 0, selected);
    const { text, splices, inverse } = this.#text.edit([splice], value);
    const hasPaused = !last || at - last.at >= PAUSE_MS && this.#composition !== "open";
    this.#history.record(splice, inverse, !hasPaused && last.type === inputType);
    this.#lastInput = { type: inputType, at };
    this.#store(text, splices);
  }

  /**
   * @param {FieldText} text
   * @param {Splice[]} splices The change of its stored string.
   */
  #store(text, splices) {
    const signed = splices.map((splice) => this.#typist.sign(splice)), hasMissedChange = this.#typed !== this.#latest;
    const carried = hasMissedChange ? new Matching(this.#typed, this.#latest).carry(signed) : signed;
    const dropsRuns = this.#latest.runs.length > MANY_RUNS && Date.now() - this.#changedAt >= REST_MS;
    let latest = (dropsRuns ? TypedText.read(this.#latest.text) : this.#latest).edit(carried);
    if (latest.hasTooManyRuns) latest = TypedText.read(this.#latest.text).edit(carried);
    if (latest.hasTooManyRuns) latest = TypedText.read(latest.text); // one undo has that many parts
    this.#text = text;
    this.#typed = hasMissedChange ? this.#typed.edit(signed) : latest;
    const { path } = this.#locate();
    const takesRuns = path !== undefined && Editor.takesRuns(this.#editor, path);
    this.#setLatest(latest, takesRuns ? latest.toMember() : this.#member);
    if (path) Editor.setString(this.#editor, path, latest.text, this.#member);
  }

  /** Shows the missed changes a moment later. In Korean, the key that ends one composition starts the next. */
  async #endComposition() {
    if (this.#composition === "none") return;
    this.#composition = "ending";
    await Editor.refresh(this.#editor);
    if (this.#composition !== "ending" || this.#controller.signal.aborted) return;
    this.#composition = "none";
    this.#show();
  }

  /**
   * @param {Event} event
   * @param {string | undefined} command
   */
  #revert(event, command) {
    if (command !== "historyUndo" && command !== "historyRedo") return;
    if (this.#field.readOnly || this.#composition === "open") return;
    event.preventDefault();
    const result = this.#history.revert(command === "historyUndo" ? "undo" : "redo", this.#text);
    if (!result) return;
    this.#field.value = result.text.shown;
    this.#field.setSelectionRange(result.caret, result.caret);
    this.#lastInput = undefined;
    this.#store(result.text, diff(this.#text.stored, result.text.stored));
  }
}

/**
 * Recognizes the keys for undo and redo. A browser whose own history is empty sends no beforeinput for them.
 * @param {KeyboardEvent} event
 */
function commandOfKey({ key, code, ctrlKey, metaKey, shiftKey, altKey }) {
  const isShortcut = (ctrlKey || metaKey) && !altKey;
  if (!isShortcut) return undefined;
  // A Russian keyboard has "я" in the place of Z.
  const name = /^[ -~]$/.test(key) ? `Key${key.toUpperCase()}` : code;
  if (name === "KeyZ") return shiftKey ? "historyRedo" : "historyUndo";
  return name === "KeyY" && ctrlKey ? "historyRedo" : undefined;
}

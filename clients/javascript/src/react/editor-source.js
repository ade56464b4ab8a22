// An editor in the form that useSyncExternalStore takes.

/** @import { Editor, Table } from "../offline/types.js" */
/** @import { Data } from "../types.js" */

/**
 * @template T
 * @typedef {object} EditorState
 * @property {Editor<T> | undefined} editor It is undefined until the key has been read.
 * @property {T | null} value It is null until then, and if the key does not exist.
 * @property {boolean} loaded If it is true, a value of null means that the key does not exist.
 * @property {boolean} unsaved
 * @property {Error | undefined} error Why the key could not be opened, read or saved.
 */

/** @type {EditorState<any>} */
export const NO_EDITOR = { editor: undefined, value: null, loaded: false, unsaved: false, error: undefined };

/**
 * EditorSource has an open editor only while React is subscribed, because React may discard a render without telling.
 * It may also subscribe again, as in StrictMode, and then gets a new editor.
 * @template T
 */
export class EditorSource {
  #table;
  #key;
  #options;
  /** @type {EditorState<T>} */
  #state = NO_EDITOR;
  #onChange = () => {};

  /**
   * @param {Table<T>} table
   * @param {Data} key
   * @param {{text?: boolean, onError: (error: Error) => void}} options
   */
  constructor(table, key, options) {
    this.#table = table;
    this.#key = key;
    this.#options = options;
  }

  getSnapshot = () => this.#state;

  /** @param {() => void} onChange */
  subscribe = (onChange) => {
    const controller = new AbortController();
    this.#onChange = onChange;
    this.#follow(controller.signal);
    return () => {
      controller.abort();
      this.#state = NO_EDITOR;
    };
  };

  /** @param {AbortSignal} signal */
  async #follow(signal) {
    const editor = await this.#open(signal);
    if (!editor) return;
    const close = () => void editor.close().catch(() => {}); // the editor has told onError
    if (signal.aborted) return close();
    signal.addEventListener("abort", close);
    editor.subscribe(() => {
      const { value, loaded, unsaved, error } = editor;
      this.#show({ editor, value, loaded, unsaved, error });
    });
  }

  /**
   * Tries again whenever the key changes. Its record may be about to be given to the user, or its prefix be followed.
   * @param {AbortSignal} signal
   */
  async #open(signal) {
    let wake = () => {}, unsubscribe;
    signal.addEventListener("abort", () => wake());
    try {
      while (!signal.aborted) {
        const changed = new Promise((resolve) => { wake = () => resolve(undefined); });
        const editor = await this.#table.edit(this.#key, { ...this.#options, signal }).catch((error) => {
          if (!signal.aborted) this.#showFailure(error);
        });
        if (editor || signal.aborted) return editor;
        unsubscribe ??= this.#table.view({ key: this.#key }).subscribe(() => wake());
        await changed;
      }
    } finally {
      unsubscribe?.();
    }
  }

  /** @param {Error} error */
  #showFailure(error) {
    if (error.message === this.#state.error?.message) return;
    this.#show({ ...NO_EDITOR, error });
    this.#options.onError(error);
  }

  /** @param {EditorState<T>} state */
  #show(state) {
    this.#state = state;
    this.#onChange();
  }
}

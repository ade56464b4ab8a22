// kvnode/react: hooks for the editors, views and status of kvnode/offline. Only this module needs the package react.
//
// Each hook takes undefined while its store or key is not known yet, as during rendering on a server.

import { useEffectEvent, useMemo, useSyncExternalStore } from "react";
import { boundsOf } from "../offline/view.js";
import { toKey } from "../offline/wire.js";
import { EditorSource, NO_EDITOR } from "./editor-source.js";

/** @import { Entry } from "../entry.js" */
/** @import { Range, Reporting, Status, Store, Table } from "../offline/types.js" */
/** @import { Data } from "../types.js" */

/**
 * @template [T=any]
 * @typedef {import("./editor-source.js").EditorState<T>} EditorState
 */

const subscribeToNothing = () => () => {}, getNothing = () => undefined, getNoEditor = () => NO_EDITOR;

/**
 * Keeps an editor open while the component is mounted. When the key changes, the old editor saves and is closed.
 * @example const { value, editor } = useEditor(orders, key);
 * @template D
 * @param {Table<D> | undefined} table
 * @param {Data | undefined} key
 * @param {Reporting & {text?: boolean}} [options] Those of `table.edit`.
 * @returns {EditorState<D>}
 */
export function useEditor(table, key, { text, onError = console.error } = {}) {
  const report = useEffectEvent(onError);
  const source = useMemo(() => {
    return table && key !== undefined ? new EditorSource(table, key, { text, onError: report }) : undefined;
  }, [table, key === undefined ? undefined : toKey(key), text]);
  return useSyncExternalStore(source?.subscribe ?? subscribeToNothing, source?.getSnapshot ?? getNoEditor, getNoEditor);
}

/**
 * Returns the entries of a range, or undefined until they have been read. An unchanged entry stays the same object.
 * @example const entries = useView(orders, { prefix: "co/acme/" });
 * @template D
 * @param {Table<D> | undefined} table
 * @param {Range} [range] It may be a new object in each render.
 * @returns {Entry<D>[] | undefined}
 */
export function useView(table, range = {}) {
  const view = useMemo(() => table?.view(range), [table, table && JSON.stringify(boundsOf(range))]);
  return useSyncExternalStore(view?.subscribe ?? subscribeToNothing, view?.getSnapshot ?? getNothing, getNothing);
}

/**
 * Returns the status of a store.
 * @example const { connected, pending } = useStatus(store);
 * @template {Store | undefined} S
 * @param {S} store
 * @returns {S extends Store ? Status : undefined}
 */
export function useStatus(store) {
  /** @type {() => any} */
  const getStatus = store?.status ?? getNothing;
  return useSyncExternalStore(store?.subscribe ?? subscribeToNothing, getStatus, getStatus);
}

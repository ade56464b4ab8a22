// kvnode/react, with React's own renderer in StrictMode.

import assert from "node:assert/strict";
import { after, test } from "node:test";
import { Window } from "happy-dom";
import { useEditor, useStatus, useView } from "kvnode/react";
import { startNode } from "kvnode/testing";
import { Activity, createElement as h, StrictMode } from "react";
import { flushSync } from "react-dom";
import { createRoot } from "react-dom/client";
import { renderToString } from "react-dom/server";
import { until } from "./nodes.js";

const LIMIT = { timeout: 120_000 };
const window = globalThis.window = new Window();
const node = await startNode({ write: ["orders:{sub}/"] });
const atNode = await node.client().table("orders").create({ documents: true, handlerConfig: { "/n": "sum" } });
after(() => node.close());

async function logIn(user, options) {
  const device = await node.device(user), store = await device.open({ tables: ["orders"], ...options });
  await store.sync();
  return { device, store, orders: store.table("orders") };
}

/** Renders a hook. `results` has what it has returned in each render, together with the arguments. */
function mount(t, hook, ...first) {
  const root = createRoot(window.document.createElement("div")), results = [];
  const warn = t.mock.method(console, "error", () => {});
  const Probe = ({ args }) => void results.push({ args, result: hook(...args) });
  const render = (args, mode) => {
    flushSync(() => root.render(h(StrictMode, null, h(Activity, { mode }, h(Probe, { args })))));
  };
  t.after(() => {
    root.unmount();
    const ofReact = warn.mock.calls.filter(({ arguments: [text] }) => !String(text).startsWith("kvnode:"));
    assert.deepEqual(ofReact.map((call) => call.arguments), []);
  });
  render(first, "visible");
  return {
    results,
    get current() { return results.at(-1).result; },
    render: (...args) => render(args, "visible"),
    hide: () => render(results.at(-1).args, "hidden"),
    unmount: () => root.unmount(),
  };
}

test("an editor follows its key, counts each change once, and saves when it is unmounted", LIMIT, async (t) => {
  await atNode.put("anna/1", { n: 0 });
  const { store, orders } = await logIn("anna"), hook = mount(t, useEditor, orders, "anna/1");
  assert.deepEqual(hook.current, { editor: undefined, value: null, loaded: false, unsaved: false, error: undefined });
  const { editor } = await until(() => hook.current.editor && hook.current);
  assert.equal(store.views.size, 1);
  flushSync(() => editor.change((order) => order.n++));
  assert.deepEqual(hook.current, { editor, value: { n: 1 }, loaded: true, unsaved: true, error: undefined });
  await until(() => !hook.current.unsaved);
  await atNode.modify("anna/1", (entry) => ({ n: entry.json().n + 10 }));
  await until(() => hook.current.value.n === 11);
  editor.hold({ saves: true });
  editor.change((order) => order.n++);
  hook.unmount();
  assert.equal(store.views.size, 0);
  await until(async () => (await atNode.get("anna/1")).json().n === 12);
});

test("an editor never shows another key's value, and stays open while its key is equal", LIMIT, async (t) => {
  for (const key of ["ben/1", "ben/2", "ben/3"]) await atNode.put(key, { key });
  const { store, orders } = await logIn("ben"), hook = mount(t, useEditor, undefined, undefined);
  hook.render(orders, "ben/1");
  const first = await until(() => hook.current.editor);
  hook.render(orders, new TextEncoder().encode("ben/1"), { onError() {} });
  assert.equal(hook.current.editor, first);
  for (const key of ["ben/2", "ben/1", "ben/3"]) hook.render(orders, key);
  await until(() => hook.current.value?.key === "ben/3");
  assert.throws(() => first.change(() => {}), /closed/);
  for (const { args: [, key], result: { value } } of hook.results) {
    if (value && typeof key === "string") assert.equal(value.key, key);
  }
  hook.render(orders, "ben/3", { text: true });
  await until(() => hook.current.value === '{"key":"ben/3"}');
  assert.equal(store.views.size, 1);
  hook.render(orders, undefined);
  assert.deepEqual([hook.current.editor, store.views.size], [undefined, 0]);
});

test("a hidden component closes its editor, and gets an open one with its changes back", LIMIT, async (t) => {
  const { store, orders } = await logIn("cleo"), hook = mount(t, useEditor, orders, "cleo/1");
  const first = await until(() => hook.current.editor);
  first.change((order) => order.n = 1);
  hook.hide();
  await until(() => store.views.size === 0);
  hook.render(orders, "cleo/1");
  const second = await until(() => hook.current.editor !== first && hook.current.editor);
  second.change((order) => order.n++);
  await until(() => hook.current.value.n === 2);
});

test("a key that cannot be opened has an error, until it can", LIMIT, async (t) => {
  await atNode.put("dan/1", { n: 1 });
  const { store, orders } = await logIn("dan", { prefixes: [] }), outdated = t.mock.fn(), onError = t.mock.fn();
  const hook = mount(t, useEditor, orders, "dan/1", { onError: outdated });
  hook.render(orders, "dan/1", { onError });
  assert.equal((await until(() => hook.current.error)).code, "not_followed");
  await store.follow("dan/");
  await until(() => hook.current.value?.n === 1);
  assert.deepEqual([hook.current.error, outdated.mock.callCount(), onError.mock.callCount()], [undefined, 0, 1]);
  hook.render(orders, "dan/2", { onError });
  hook.render(orders, "other/1", { onError });
  await until(() => hook.current.error);
  hook.unmount();
  await until(() => store.views.size === 0);
});

test("a view follows its range, and keeps its unchanged entries", LIMIT, async (t) => {
  for (const key of ["eve/a/1", "eve/b/1"]) await atNode.put(key, { n: 1 });
  const { store, orders } = await logIn("eve"), hook = mount(t, useView, undefined, { key: undefined });
  const keys = () => hook.current?.map(({ key }) => key).join();
  hook.render(orders, { prefix: "eve/a/" });
  assert.equal(hook.current, undefined);
  const entries = await until(() => hook.current);
  hook.render(orders, { prefix: "eve/a/" });
  assert.equal(hook.current, entries);
  await atNode.put("eve/a/2", { n: 2 });
  await until(() => keys() === "eve/a/1,eve/a/2");
  assert.equal(hook.current[0], entries[0]);
  hook.render(orders, { prefix: "eve/b/" });
  assert.equal(hook.current, undefined);
  await until(() => keys() === "eve/b/1");
  assert.equal(store.views.size, 1);
  hook.unmount();
  assert.equal(store.views.size, 0);
});

test("the status is that of the present store", LIMIT, async (t) => {
  const finn = await logIn("finn"), gus = await logIn("gus"), hook = mount(t, useStatus, undefined);
  assert.equal(hook.current, undefined);
  hook.render(finn.store);
  finn.device.goOffline();
  await finn.orders.put("finn/1", { n: 1 });
  await until(() => !hook.current.connected && hook.current.pending.length === 1);
  hook.render(gus.store);
  assert.equal(hook.current, gus.store.status());
});

test("the hooks render on a server", () => {
  const Page = () => String([useEditor(undefined, "k").loaded, useView(undefined), useStatus(undefined)]);
  assert.equal(renderToString(h(Page)), "false,,");
});

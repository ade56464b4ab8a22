// Compiled by internal/dev/scripts/clients.sh, and never run. Each expected error is a mistake that the declarations must catch.

import type { ConfigCheck, Handler, PluginFunction } from "./kvnode.js";
import { derived, jsonMerge, type WriteCheck } from "./rules.js";
import { conflict, functions, judge, pairwise, refusal } from "./testing.mjs";

const newest: Handler = (c) => c.pick(c.versions.length - 1);
const checkConfig: ConfigCheck = (c) => (c.configJSON() === undefined ? c.fail("give rules") : undefined);
const command: PluginFunction = (c) => c.replyJSON(c.records[0].json<number>() + 1);

export const mistakes: Handler[] = [
  // @ts-expect-error no verdict
  (c) => { c.keep(); },
  // @ts-expect-error a verdict that no method has made
  () => ({ verdict: "keep" }),
  // @ts-expect-error a handler cannot be asynchronous
  async (c) => c.keep(),
  // @ts-expect-error there may be no base
  (c) => c.set(c.base.value),
  // @ts-expect-error an object needs setJSON
  (c) => c.set({ n: 1 }),
  // @ts-expect-error a timestamp is a bigint
  (c) => c.setJSON(c.now + 1),
];
// @ts-expect-error no answer
export const silent: PluginFunction = (c) => c.records[0].delete();

const outcome = pairwise(judge(newest))(conflict({ key: "k", versions: [{ value: "a" }, { value: { json: 1 } }], new: true }));
if (outcome.verdict === "set") outcome.value satisfies Uint8Array;
// @ts-expect-error a misspelled verdict
void (outcome.verdict === "fail");
refusal({ checkConfig }, "") satisfies string | undefined;
functions({ command }).command("", [{ key: "k", value: "1" }]).reply satisfies string | undefined;

type Order = { paid: boolean; lines: { qty: number }[]; stock?: Record<string, number>; parts: Order[]; extra: unknown };
jsonMerge<Order>({
  "/lines/*/qty": ["sum", ({ merged }) => Math.max(0, merged)],
  "/stock/*": ({ older, newer, base = 0 }) => older + newer - base,
  "/parts/*/parts/*/lines/*/qty": "sum",
  "/extra/a": "newest",
  "/paid": ({ pick }) => pick("older"),
});
type Bill = { lines: { qty: number; price: number; amount: number }[]; total: number; note: string };
jsonMerge<Bill>({
  "/lines/*/amount": derived(["qty", "price"], ({ qty, price }) => qty * price),
  "/total": ["delete-wins", derived(["lines"], ({ lines }) => lines.reduce((sum, line) => sum + line.amount, 0))],
});
jsonMerge({ "/total": derived(["lines"], ({ lines }) => lines.length) });
// @ts-expect-error a misspelled input
jsonMerge<Bill>({ "/total": derived(["line"], () => 0) });
// @ts-expect-error a member that is not an input
jsonMerge<Bill>({ "/total": derived(["lines"], ({ note }) => note.length) });
// @ts-expect-error a result of another type
jsonMerge<Bill>({ "/total": derived(["note"], ({ note }) => note) });
// @ts-expect-error a misspelled path
jsonMerge<Order>({ "/payd": "newest" });
// @ts-expect-error a misspelled rule
jsonMerge({ "/paid": "latest" });
// @ts-expect-error a result of another type
jsonMerge<Order>({ "/lines/*/qty": ({ newer }) => String(newer) });
// @ts-expect-error a rule cannot be asynchronous
jsonMerge<Order>({ "/paid": async ({ newer }) => newer });

export const wrongChecks: WriteCheck<Order>[] = [
  // @ts-expect-error a check returns a message
  (write) => write.changed("/paid"),
  // @ts-expect-error a pointer starts with a slash
  (write) => void write.changed("paid"),
  // @ts-expect-error the key may be new
  (write) => void write.before.paid,
];

// The probe for rules and checks of writes, in AssemblyScript.
import { Bytes, Field, checkWrite, handle, mergeRules } from "../../../sdk/assemblyscript/kvnode";
export { kv_abi_version, kv_alloc } from "../../../sdk/assemblyscript/kvnode";

export function merge_rules(frame: usize): i32 {
  return mergeRules(frame, `{"/n":"sum","/items/*":"own"}`);
}

export function handle_conflict(frame: usize): i32 {
  return handle(frame, (c) => {
    const p = c.place;
    if (!p) return c.fail("no place");
    const base = c.base;
    const values = item(c.versions[0].value) + item(c.versions[1].value) + item(base ? base.value : null);
    return c.setText(`"${p.rule}|${p.pointer}|${values}${item(p.merged)}"`);
  });
}

export function check_write(frame: usize): i32 {
  return checkWrite(frame, (w) => {
    if (!w.changed(w.key.text())) return null;
    let dump = `${w.user.name}|${w.user.role}|${item(w.user.claims)}${w.user.isEndUser ? 1 : 0}|`;
    dump += `${w.now}|${w.expires}|${item(w.before)}${item(w.after)}`;
    for (let i = 0; i < w.changes.length; i++) dump += field(w.changes[i]);
    return dump + field(w.member("/n"));
  });
}

function item(bytes: Bytes | null): string {
  return bytes ? bytes.text() + "|" : "-|";
}

function field(f: Field | null): string {
  return f ? f.pointer + "|" + item(f.before) + item(f.after) : "";
}

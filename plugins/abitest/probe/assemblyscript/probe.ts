// The probe of plugins/abitest, in AssemblyScript.
import { Answer, Bytes, Call, Conflict, KeyRecord, Verdict, Version, checkConfig, handle, log, serve } from "../../../sdk/assemblyscript/kvnode";
import { ChangeKind, hash, listChanges } from "../../../sdk/assemblyscript/kvnode";
export { kv_abi_version, kv_alloc } from "../../../sdk/assemblyscript/kvnode";

export function handle_conflict(frame: usize): i32 {
  return handle(frame, probe);
}

export function check_config(frame: usize): i32 {
  return checkConfig(frame, (config) => (config[0] == 0x21 ? config.slice(1).text() : null));
}

export function list_changes(frame: usize): i32 {
  return listChanges(frame, (e) => {
    e.report(hash(e.key), hash(e.value));
    e.report(hash(e.config), hash(e.base), ChangeKind.Removed);
    return e.value.length == 0 ? "empty" : null;
  });
}

function probe(c: Conflict): Verdict {
  const command = beforeColon(c.key), arg = afterColon(c.key);
  if (command == "keep") return c.keep();
  if (command == "delete") return c.delete();
  if (command == "pick") return c.pick(I32.parseInt(arg.text()));
  if (command == "set") return c.set(arg);
  if (command == "grow") return c.set(grow(I32.parseInt(arg.text())));
  if (command == "config") return c.set(c.config);
  if (command == "overlaps") {
    for (let i = 0; i < c.versions.length; i++) c.overlap(c.versions[i].value.text());
    return arg.text() == "error" ? c.fail("error") : c.set(arg);
  }
  if (command == "stamp") {
    const s = c.stamp(hash(arg));
    return s ? c.setText(`${s.value} ${s.kind} ${s.time} ${s.earliest} ${c.edit}`) : c.keep();
  }
  if (command == "echo") return c.set(dump(c));
  if (command == "error") return c.fail(arg.text());
  if (command == "trap") throw new Error("as asked");
  if (command != "log") return c.fail("unknown command " + command);
  log(arg.text());
  return c.keep();
}

function beforeColon(b: Bytes): string {
  const colon = b.indexOf(0x3a);
  return (colon < 0 ? b : b.slice(0, colon)).text();
}

function afterColon(b: Bytes): Bytes {
  const colon = b.indexOf(0x3a);
  return b.slice(colon < 0 ? b.length : colon + 1);
}

function grow(n: i32): Bytes {
  const value = Bytes.alloc(n);
  for (let i = 0; i < n; i++) value[i] = <u8>(i % 251);
  return value;
}

// Dump is bytes that grow; there is room for them.
class Dump {
  length: i32 = 0;
  constructor(readonly bytes: Bytes) {}

  text(s: string): Dump {
    return this.raw(Bytes.of(s));
  }

  raw(b: Bytes): Dump {
    memory.copy(this.bytes.at + this.length, b.at, b.length);
    this.length += b.length;
    return this;
  }

  blob(b: Bytes): Dump {
    return this.text(b.length.toString() + ":").raw(b).text("\n");
  }

  version(name: string, v: Version): Dump {
    this.text(name + " " + v.time.toString() + " " + v.origin.toString() + (v.deleted ? " 1 " : " 0 ")).blob(v.value);
    return v.expires != 0 ? this.text("expires " + v.expires.toString() + "\n") : this;
  }
}

function dump(c: Conflict): Bytes {
  let size = c.key.length + 256;
  for (let i = 0; i < c.versions.length; i++) size += c.versions[i].value.length + 128;
  const base = c.base;
  const out = new Dump(Bytes.alloc(base ? size + base.value.length : size));
  out.text("key ").blob(c.key).text("now " + c.now.toString() + "\nseed " + c.seed.toString() + "\n");
  for (let i = 0; i < c.versions.length; i++) out.version("version", c.versions[i]);
  if (base) out.version("base", base);
  else out.text(c.isNew ? "base new\n" : "base none\n");
  return out.bytes.slice(0, out.length);
}

export function command(frame: usize): i32 {
  return serve(frame, (c) => probeCall(c, "command "));
}

export function query(frame: usize): i32 {
  return serve(frame, (c) => probeCall(c, "query "));
}

function probeCall(c: Call, kind: string): Answer {
  const name = beforeColon(c.arg), rest = afterColon(c.arg);
  if (name == "reply") return c.reply(rest);
  if (name == "refuse") return c.refuse(rest.text());
  if (name == "echo") return c.reply(dumpCall(c, kind));
  if (name == "write") {
    for (let i = 0; i < c.records.length; i++) change(c.records[i]);
    return c.reply(dumpCall(c, kind));
  }
  if (name == "trap") throw new Error("as asked");
  if (name != "log") return c.refuse("unknown command");
  log(rest.text());
  return c.replyText("");
}

// change does to a record what its key says.
function change(r: KeyRecord): void {
  const action = beforeColon(r.key), rest = afterColon(r.key);
  if (action == "set") r.set(rest);
  if (action == "append") r.set(new Dump(Bytes.alloc(r.value.length + rest.length)).raw(r.value).raw(rest).bytes);
  if (action == "expire") r.setWithTTL(afterColon(rest), U64.parseInt(beforeColon(rest)));
  if (action == "delete") r.delete();
}

function dumpCall(c: Call, kind: string): Bytes {
  let size = c.arg.length + 128;
  for (let i = 0; i < c.records.length; i++) size += c.records[i].key.length + c.records[i].value.length + 128;
  const out = new Dump(Bytes.alloc(size));
  out.text(kind).blob(c.arg).text("now " + c.now.toString() + "\nseed " + c.seed.toString() + "\n");
  for (let i = 0; i < c.records.length; i++) {
    const r = c.records[i];
    out.text("key ").blob(r.key).text((r.absent ? "value 1 " : "value 0 ") + r.ttlMillis.toString() + " ").blob(r.value);
  }
  return out.bytes.slice(0, out.length);
}

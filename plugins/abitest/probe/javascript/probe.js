// The probe of plugins/abitest, in JavaScript.
export default function probe(c) {
  const [command, arg] = cut(c.key);
  switch (command) {
    case "keep":
      return c.keep();
    case "delete":
      return c.delete();
    case "pick":
      return c.pick(Number(latin1(arg)));
    case "set":
      return c.set(arg);
    case "grow":
      return c.set(grow(Number(latin1(arg))));
    case "echo":
      return c.set(dump(c));
    case "config":
      return c.set(c.config);
    case "overlaps":
      for (const v of c.versions) c.overlap(v.text());
      return latin1(arg) === "error" ? c.fail("error") : c.set(arg);
    case "stamp":
      return stamp(c, arg);
    case "error":
      return c.fail(c.keyText().slice("error:".length));
    case "log":
      console.log(latin1(arg));
      return c.keep();
    case "trap":
      for (;;);
    case "js":
      return own[latin1(arg)](c);
  }
  return c.fail("unknown command " + command);
}

export function checkConfig(c) {
  if (c.configText().startsWith("!")) throw new Error(c.configText().slice(1));
}

export function listChanges({ key, config, base, value, hash }) {
  if (value.value.length === 0) throw "empty"; // an Error would get its line appended
  return [
    { place: hash(key), value: hash(value.value) },
    { place: hash(config), value: hash(base.value), kind: "removed" },
  ];
}

function stamp(c, place) {
  const s = c.stampAt(c.hash(place));
  if (!s) return c.keep();
  return c.set([s.value, ["changed", "added", "removed"].indexOf(s.kind), s.time, s.earliest, c.edit].join(" "));
}

// Libraries use these globals while they are loaded.
const random = () => crypto.getRandomValues(new BigUint64Array(1))[0];
const loaded = new TextDecoder().decode(new TextEncoder().encode(`${random()} ${random()}`));

// own are commands that the kit does not know: what is particular to JavaScript.
const own = {
  type: () => null.length,
  thrown: () => {
    throw "no error";
  },
  recursion: (c) => own.recursion(c).length,
  memory: () => {
    for (const all = []; ; ) all.push(new Uint8Array(1 << 20));
  },
  promise: async (c) => c.keep(),
  nothing: () => {},
  number: (c) => c.set(7),
  half: (c) => c.set("\ud800"),
  undefined: (c) => c.setJSON(undefined),
  text: (c) => c.set(c.versions[0].text()),
  json: (c) => c.setJSON(c.versions[0].json()),
  surroundings: (c) => c.set([Date.now(), Math.random(), typeof WeakRef, typeof performance, typeof globalThis.__log].join(" ")),
  loaded: (c) => c.set(loaded),
  random: (c) => c.set(`${c.seed} ${random()} ${random()}`),
  decode: (c) => c.set(new TextDecoder().decode(c.versions[0].value)),
  fatal: (c) => c.set(new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(c.versions[0].value)),
  overlap: (c) => (c.overlap("/ä"), c.set(c.versions[0].text())),
  state: (c) => c.set(String((globalThis.calls = (globalThis.calls ?? 0) + 1))),
};

const latin1 = (bytes) => String.fromCharCode(...bytes);

// cut returns the text before the first colon, and the bytes after it.
function cut(bytes) {
  const colon = bytes.indexOf(0x3a);
  return [latin1(colon < 0 ? bytes : bytes.subarray(0, colon)), bytes.subarray(colon < 0 ? bytes.length : colon + 1)];
}

// grow writes the pattern once, and copies it.
function grow(n) {
  const value = new Uint8Array(n);
  for (let i = 0; i < Math.min(n, 251); i++) value[i] = i;
  for (let i = 251; i < n; i *= 2) value.copyWithin(i, 0, Math.min(i, n - i));
  return value;
}

// dump joins blobs with the text that stands before each.
function dump(c) {
  const encoder = new TextEncoder(), pieces = [];
  const add = (before, blob) => pieces.push(encoder.encode(before), blob);
  const version = (before, v) => {
    const value = v.value;
    add(`${before} ${v.time} ${v.origin} ${Number(v.deleted)} ${value.length}:`, value);
  };
  add(`key ${c.key.length}:`, c.key);
  let before = `\nnow ${c.now}\nseed ${c.seed}`;
  for (const v of c.versions) {
    version(before + "\nversion", v);
    before = v.expires ? `\nexpires ${v.expires}` : "";
  }
  if (c.base) version(before + "\nbase", c.base);
  add(c.base ? "\n" : before + (c.isNew ? "\nbase new\n" : "\nbase none\n"), new Uint8Array());
  return concat(pieces);
}

function concat(pieces) {
  let length = 0;
  for (let i = 0; i < pieces.length; i++) length += pieces[i].length;
  const out = new Uint8Array(length);
  for (let i = 0, at = 0; i < pieces.length; at += pieces[i++].length) out.set(pieces[i], at);
  return out;
}

export const command = (c) => probeCall(c, "command");
export const query = (c) => probeCall(c, "query");

function probeCall(c, kind) {
  const [name, rest] = cut(c.arg);
  switch (name) {
    case "reply":
      return c.reply(rest);
    case "refuse":
      throw new Error(c.argText().slice("refuse:".length));
    case "echo":
      return c.reply(dumpCall(c, kind));
    case "write":
      c.records.forEach(change);
      return c.reply(dumpCall(c, kind));
    case "log":
      console.log(latin1(rest));
      return c.reply();
    case "trap":
      for (;;);
  }
  return c.refuse("unknown command");
}

// change does to a record what its key says.
function change(r) {
  const [action, rest] = cut(r.key);
  if (action === "set") r.set(rest);
  if (action === "append") r.set(concat([r.value, rest]));
  if (action === "delete") r.delete();
  if (action === "expire") {
    const [ttl, value] = cut(rest);
    r.set(value, Number(ttl));
  }
}

function dumpCall(c, kind) {
  const encoder = new TextEncoder(), pieces = [];
  const add = (before, blob) => pieces.push(encoder.encode(`${before} ${blob.length}:`), blob);
  add(kind, c.arg);
  pieces.push(encoder.encode(`\nnow ${c.now}\nseed ${c.seed}`));
  for (const r of c.records) {
    add("\nkey", r.key);
    add(`\nvalue ${Number(r.absent)} ${r.ttlMillis}`, r.value);
  }
  return concat([...pieces, encoder.encode("\n")]);
}

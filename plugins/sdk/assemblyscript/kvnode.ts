// What a plugin written in AssemblyScript imports. For functions, see serve. A whole handler:
//
//     import { handle } from "path/to/plugins/sdk/assemblyscript/kvnode";
//     export { kv_abi_version, kv_alloc } from "path/to/plugins/sdk/assemblyscript/kvnode";
//
//     export function handle_conflict(frame: usize): i32 {
//       return handle(frame, (c) => c.pick(c.versions.length - 1));
//     }
//
// A handler is a pure function of its conflict: it reaches nothing outside, and nothing that it stores survives the call.
// Memory is never freed: the end of the call does that.

@external("kvnode", "log")
declare function hostLog(level: i32, text: usize, length: i32): void;

// The statuses of the contract. Every verdict is one of them; what else it says stands in the frame.
export type Verdict = i32;
const ERROR: Verdict = -1;
const KEEP: Verdict = 0;
const SET: Verdict = 1;
const DELETE: Verdict = 2;
const PICK: Verdict = 3;

// Offsets in the frame, and in each version of it.
const VERSIONS: usize = 4;
const KEY: usize = 8;
const ARG: usize = 16;
const NOW: usize = 24;
const SEED: usize = 32;
const OUT: usize = 40;
const REPLY: usize = 48;
const AUX: usize = 56;
const FLAGS: usize = 60;
const HEADER_BYTES: usize = 64;
const VERSION_BYTES: usize = 32;
const VALUE: usize = 16;
const VERSION_FLAGS: usize = 24;
const EXPIRES: usize = 28;

// The flags, sizes and offsets of the records that can follow the versions.
const HAS_STAMPS: u32 = 4;
const HAS_PLACE: u32 = 8;
const MAX_STAMPS: usize = 128;
const STAMPS_HEADER_BYTES: usize = 8;
const STAMP_BYTES: usize = 40;
const CHANGE_BYTES: usize = 24;
const WRITE_FLAGS: usize = 24;
const WRITE_CHANGES: usize = 28;
const WRITE_MEMBERS: usize = 32;
const WRITE_BYTES: usize = 40;
const FIELD_BYTES: usize = 24;

// The most bytes that the list of overlaps can have, with a line end after each place.
const OVERLAP_BYTES = 4096;
const NEWLINE: u8 = 0x0a;

// Answer is the status of a function. Its reply or reason is in the frame.
export type Answer = i32;
const DONE: Answer = 0;
const REFUSED: Answer = -1;

// Offsets in a function's frame, and in each record of it.
const RECORDS: usize = 4;
const RECORD_BYTES: usize = 32;
const RECORD_VALUE: usize = 8;
const RECORD_FLAGS: usize = 16;
const RECORD_ACTION: usize = 20;
const RECORD_TTL: usize = 24;

// A record's flag, and what a command does to a key.
const ABSENT: u32 = 1;
const ACTION_SET: u32 = 1;
const ACTION_DELETE: u32 = 2;
const ACTION_SET_WITH_TTL: u32 = 3;

// Bytes is a piece of memory: a key, a value, or an output in the making.
export class Bytes {
  constructor(
    readonly at: usize,
    readonly length: i32,
  ) {}

  // alloc makes n zero bytes.
  static alloc(n: i32): Bytes {
    const at = heap.alloc(n);
    memory.fill(at, 0, n);
    return new Bytes(at, n);
  }

  // of is the text in UTF-8.
  static of(text: string): Bytes {
    const encoded = String.UTF8.encode(text);
    return new Bytes(changetype<usize>(encoded), encoded.byteLength);
  }

  // from is what an array holds.
  static from(array: Uint8Array): Bytes {
    return new Bytes(array.dataStart, array.length);
  }

  @operator("[]")
  get(i: i32): u8 {
    if (<u32>i >= <u32>this.length) throw new RangeError("index out of range");
    return load<u8>(this.at + i);
  }

  @operator("[]=")
  set(i: i32, b: u8): void {
    if (<u32>i >= <u32>this.length) throw new RangeError("index out of range");
    store<u8>(this.at + i, b);
  }

  @operator("==")
  equals(other: Bytes): bool {
    return this.length == other.length && memory.compare(this.at, other.at, this.length) == 0;
  }

  @operator("!=")
  differs(other: Bytes): bool {
    return !this.equals(other);
  }

  // slice is the piece from start to end, which is not a copy. Both are moved to what there is.
  slice(start: i32, end: i32 = i32.MAX_VALUE): Bytes {
    const from = max(0, min(start, this.length));
    return new Bytes(this.at + from, max(0, min(end, this.length) - from));
  }

  // indexOf is where b is found first at or behind start, or -1.
  indexOf(b: u8, start: i32 = 0): i32 {
    for (let i = max(0, start); i < this.length; i++) {
      if (load<u8>(this.at + i) == b) return i;
    }
    return -1;
  }

  // text reads UTF-8; what is none becomes U+FFFD.
  text(): string {
    return String.UTF8.decodeUnsafe(this.at, this.length);
  }
}

// Version is one of the concurrent versions of a key, or their base.
export class Version {
  constructor(private readonly record: usize) {}

  // time is hybrid time: what people call the version's age is its order.
  get time(): u64 {
    return load<u64>(this.record);
  }

  // origin stands for the node that wrote it, at that start of it.
  get origin(): u64 {
    return load<u64>(this.record, 8);
  }

  // deleted says that this version is a delete: it has no value.
  get deleted(): bool {
    return (load<u32>(this.record, VERSION_FLAGS) & 1) != 0;
  }

  // expires is when this version expires, in Unix milliseconds; 0 for never, as with every delete and base.
  get expires(): u64 {
    const at = load<usize>(this.record, EXPIRES);
    return at ? load<u64>(at) : 0;
  }

  get value(): Bytes {
    return bytesAt(this.record + VALUE);
  }
}

// Conflict is what a handler decides about. One of keep, set, setText, delete, pick and fail makes its verdict.
export class Conflict {
  // versions are two or more, ascending by (time, origin) on every node: the last is the newest.
  readonly versions: StaticArray<Version>;
  // base is the version that all others overwrote, null when it is not known or, as isNew says, there never was one.
  readonly base: Version | null;
  // The overlaps: how many there are, and the address and length of their list.
  private numOverlaps: u32 = 0;
  private listAt: usize = 0;
  private listLength: i32 = 0;

  constructor(private readonly frame: usize) {
    const n = load<u32>(frame, VERSIONS);
    this.versions = new StaticArray<Version>(n);
    for (let i: u32 = 0; i < n; i++) {
      this.versions[i] = new Version(frame + HEADER_BYTES + VERSION_BYTES * i);
    }
    this.base = load<u32>(frame, FLAGS) & 1 ? new Version(frame + HEADER_BYTES + VERSION_BYTES * n) : null;
  }

  // isNew says that every side has made the key anew: all that they have are additions. With neither this nor a base, what one side lacks may have
  // been removed there, and nobody can tell: a handler that merges three ways decides where that makes no difference, and else fails.
  get isNew(): bool {
    return (load<u32>(this.frame, FLAGS) & 2) != 0;
  }

  get key(): Bytes {
    return bytesAt(this.frame + KEY);
  }

  // size is how many bytes the values of the versions and of the base have together. Fuel is used up by more of them: fail for what is too much.
  get size(): i32 {
    const base = this.base;
    let n = base ? base.value.length : 0;
    for (let i = 0; i < this.versions.length; i++) n += this.versions[i].value.length;
    return n;
  }

  // now is the time of the newest version; there is no other clock.
  get now(): u64 {
    return load<u64>(this.frame, NOW);
  }

  // seed is the same on every node for the same conflict: seed random decisions with it.
  get seed(): u64 {
    return load<u64>(this.frame, SEED);
  }

  // config is the table's handler configuration, which is empty if it has none. See checkConfig.
  get config(): Bytes {
    return bytesAt(this.frame + ARG);
  }

  // place is what a rule is called for, or null if the versions are whole values. See mergeRules.
  get place(): Place | null {
    if (!(load<u32>(this.frame, FLAGS) & HAS_PLACE)) return null;
    const record = afterVersions(this.frame);
    return new Place(bytesAt(record).text(), bytesAt(record + 8).text(), bytesAt(record + 16));
  }

  // edit is the index of the version whose change is being applied to the other, or -1 if there are no stamps.
  get edit(): i32 {
    return load<u32>(this.frame, FLAGS) & HAS_STAMPS ? load<i32>(afterVersions(this.frame), 4) : -1;
  }

  // stamp returns the newest known change of a place, or null. See listChanges.
  stamp(place: u64): Stamp | null {
    if (this.edit < 0) return null;
    const header = afterVersions(this.frame);
    let low: usize = 0;
    let high = load<usize>(header);
    while (low < high) {
      const middle = (low + high) / 2;
      const at = header + STAMPS_HEADER_BYTES + STAMP_BYTES * middle;
      const found = load<u64>(at);
      if (found == place) return new Stamp(load<u64>(at, 8), load<i32>(at, 16), load<u64>(at, 24), load<u64>(at, 32));
      if (found < place) low = middle + 1;
      else high = middle;
    }
    return null;
  }

  // overlap reports that the handler had to choose between changes at a place, such as a JSON Pointer or a line number. Call it before set or
  // setText; other verdicts have no overlaps. A place that no longer fits in 4 KiB, or has a line end in it, is counted but not listed.
  overlap(place: string): void {
    if (this.numOverlaps++ == 0) this.listAt = heap.alloc(OVERLAP_BYTES);
    const room = OVERLAP_BYTES - this.listLength;
    if (place.length >= room) return;
    const bytes = Bytes.of(place);
    if (bytes.length >= room || bytes.indexOf(NEWLINE) >= 0) return;
    memory.copy(this.listAt + this.listLength, bytes.at, bytes.length);
    store<u8>(this.listAt + this.listLength + bytes.length, NEWLINE);
    this.listLength += bytes.length + 1;
  }

  // keep decides nothing: all versions stay; readers see the newest and that there are others.
  keep(): Verdict {
    return KEEP;
  }

  // set makes value what readers see.
  set(value: Bytes): Verdict {
    store<usize>(this.frame, value.at, OUT);
    store<i32>(this.frame, value.length, OUT + 4);
    store<usize>(this.frame, this.listAt, REPLY);
    store<i32>(this.frame, this.listLength, REPLY + 4);
    store<u32>(this.frame, this.numOverlaps, AUX);
    return SET;
  }

  // setText makes text, in UTF-8, what readers see.
  setText(text: string): Verdict {
    return this.set(Bytes.of(text));
  }

  // delete makes the key absent for readers.
  delete(): Verdict {
    return DELETE;
  }

  // pick makes versions[index] what readers see. An index that does not exist is a trap.
  pick(index: i32): Verdict {
    store<i32>(this.frame, index, AUX);
    return PICK;
  }

  // fail says that the handler cannot decide, and why: all versions stay, people see the text. It is no trap.
  fail(reason: string): Verdict {
    const text = Bytes.of(reason);
    store<usize>(this.frame, text.at, REPLY);
    store<i32>(this.frame, text.length, REPLY + 4);
    return ERROR;
  }
}

// Place is a value that both sides have changed. The conflict's versions and base have only the JSON of that value.
export class Place {
  constructor(
    // rule is the path as the rules have it, and pointer the JSON Pointer of the value in the result.
    readonly rule: string,
    readonly pointer: string,
    // merged is json-merge's result, which keep takes.
    readonly merged: Bytes,
  ) {}
}

export enum ChangeKind {
  Changed,
  Added,
  Removed,
}

// Stamp is the newest known change of a place. A write that is retried gets a later time with each attempt, and
// earliest is the earliest that the edit may have seen, or else time.
export class Stamp {
  constructor(
    readonly value: u64,
    readonly kind: ChangeKind,
    readonly time: u64,
    readonly earliest: u64,
  ) {}
}

// Edit is a write whose changes the node asks for.
export class Edit {
  readonly key: Bytes;
  readonly config: Bytes;
  // base is what the client had read, and value is what it has saved.
  readonly base: Bytes;
  readonly value: Bytes;

  constructor(private readonly frame: usize) {
    const c = new Conflict(frame);
    this.key = c.key;
    this.config = c.config;
    this.base = c.base!.value;
    this.value = c.versions[0].value;
    storeBytes(frame + OUT, new Bytes(heap.alloc(MAX_STAMPS * CHANGE_BYTES), 0));
  }

  // report lists a change by the hashes of its place and its new value. Only the first 128 count.
  report(place: u64, value: u64, kind: ChangeKind = ChangeKind.Changed): void {
    const length = load<usize>(this.frame, OUT + 4);
    if (length == MAX_STAMPS * CHANGE_BYTES) return;
    const at = load<usize>(this.frame, OUT) + length;
    store<u64>(at, place);
    store<u64>(at, value, 8);
    store<u64>(at, <u64>kind, 16);
    store<usize>(this.frame, length + CHANGE_BYTES, OUT + 4);
  }
}

// Field is a place in a JSON document, with its JSON before and after a write. That is null where it is absent.
export class Field {
  constructor(
    readonly pointer: string,
    readonly before: Bytes | null,
    readonly after: Bytes | null,
  ) {}
}

// User is who writes.
export class User {
  constructor(
    // name is empty in a cluster without users. role is the one in the key's space or record, or empty.
    readonly name: string,
    readonly role: string,
    // claims is a JSON object, or empty.
    readonly claims: Bytes,
    readonly isEndUser: bool,
  ) {}
}

// Write is what a check decides about.
export class Write {
  readonly key: Bytes;
  readonly config: Bytes;
  // before is null if the key is created, and after if it is deleted.
  readonly before: Bytes | null;
  readonly after: Bytes | null;
  // now is the node's time, and expires the new expiry time or 0, in Unix milliseconds.
  readonly now: u64;
  readonly expires: u64;
  readonly user: User;
  // changes are the places at which the two values differ.
  readonly changes: Field[] = [];
  // members are either all members of the top-level object, or none.
  readonly members: Field[] = [];

  constructor(frame: usize) {
    const c = new Conflict(frame);
    const base = c.base;
    const record = afterVersions(frame);
    const isEndUser = (load<u32>(record, WRITE_FLAGS) & 1) != 0;
    this.key = c.key;
    this.config = c.config;
    this.before = base ? base.value : null;
    this.after = c.versions[0].deleted ? null : c.versions[0].value;
    this.now = c.now;
    this.expires = c.versions[0].expires;
    this.user = new User(bytesAt(record).text(), bytesAt(record + 8).text(), bytesAt(record + 16), isEndUser);
    const numChanges = load<u32>(record, WRITE_CHANGES);
    for (let i: u32 = 0; i < numChanges + load<u32>(record, WRITE_MEMBERS); i++) {
      const at = record + WRITE_BYTES + FIELD_BYTES * i;
      const list = i < numChanges ? this.changes : this.members;
      list.push(new Field(bytesAt(at).text(), partAt(at + 8, this.before), partAt(at + 16, this.after)));
    }
  }

  // changed says whether the value at a JSON Pointer may have changed. "*" matches any member or element. It is also
  // true if something around the value was added, removed or replaced, and for a pointer that lacks its first "/".
  changed(pointer: string): bool {
    const asked = pointer.split("/");
    if (asked[0] != "") return true;
    for (let i = 0; i < this.changes.length; i++) {
      if (affects(this.changes[i], asked)) return true;
    }
    return false;
  }

  // member returns the top-level member with a pointer such as "/status", or null if it is not listed. If members is
  // empty, the values may still have it.
  member(pointer: string): Field | null {
    for (let i = 0; i < this.members.length; i++) {
      if (this.members[i].pointer == pointer) return this.members[i];
    }
    return null;
  }
}

// affects says whether a change is at, within or around the place with these tokens.
function affects(change: Field, asked: string[]): bool {
  const found = change.pointer.split("/", asked.length);
  for (let i = 0; i < found.length; i++) {
    if (asked[i] != "*" && asked[i] != found[i]) return false;
  }
  return true;
}

// KeyRecord is one key of a call. If a command changes it several times, the last change counts. A change in a query is a trap.
export class KeyRecord {
  constructor(private readonly record: usize) {}

  get key(): Bytes {
    return bytesAt(this.record);
  }

  // value is empty if the key is absent.
  get value(): Bytes {
    return bytesAt(this.record + RECORD_VALUE);
  }

  // absent says that the key does not exist, which is different from an empty value.
  get absent(): bool {
    return (load<u32>(this.record, RECORD_FLAGS) & ABSENT) != 0;
  }

  // ttlMillis is the time left until the key expires, or 0 if it never does.
  get ttlMillis(): u64 {
    return load<u64>(this.record, RECORD_TTL);
  }

  // set stores a value. An existing key keeps its expiry time, and a new one gets the table's time to live.
  set(value: Bytes): void {
    this.change(ACTION_SET, value, 0);
  }

  // setText is set for text, in UTF-8.
  setText(text: string): void {
    this.set(Bytes.of(text));
  }

  // setWithTTL stores a value that expires after ttlMillis milliseconds, or never if that is 0. More than 100 years is a trap.
  setWithTTL(value: Bytes, ttlMillis: u64): void {
    this.change(ACTION_SET_WITH_TTL, value, 0);
    store<u64>(this.record, ttlMillis, RECORD_TTL);
  }

  // delete removes the key.
  delete(): void {
    this.change(ACTION_DELETE, new Bytes(0, 0), ABSENT);
    store<u64>(this.record, 0, RECORD_TTL);
  }

  private change(action: u32, value: Bytes, flags: u32): void {
    storeBytes(this.record + RECORD_VALUE, value);
    store<u32>(this.record, flags, RECORD_FLAGS);
    store<u32>(this.record, action, RECORD_ACTION);
  }
}

// Call is a function's input. One of reply, replyText and refuse makes its answer.
export class Call {
  // records are the keys of the call, from 1 to 64, in the caller's order.
  readonly records: StaticArray<KeyRecord>;

  constructor(private readonly frame: usize) {
    const n = load<u32>(frame, RECORDS);
    this.records = new StaticArray<KeyRecord>(n);
    for (let i: u32 = 0; i < n; i++) {
      this.records[i] = new KeyRecord(frame + HEADER_BYTES + RECORD_BYTES * i);
    }
  }

  // arg is the caller's argument.
  get arg(): Bytes {
    return bytesAt(this.frame + ARG);
  }

  // now is the time in Unix milliseconds. It can step back between calls.
  get now(): u64 {
    return load<u64>(this.frame, NOW);
  }

  // seed is random for each run.
  get seed(): u64 {
    return load<u64>(this.frame, SEED);
  }

  // reply answers the caller, and lets the node store the changes.
  reply(reply: Bytes): Answer {
    storeBytes(this.frame + REPLY, reply);
    return DONE;
  }

  // replyText is reply for text, in UTF-8.
  replyText(text: string): Answer {
    return this.reply(Bytes.of(text));
  }

  // refuse gives the caller an error with this reason, and discards the changes.
  refuse(reason: string): Answer {
    storeBytes(this.frame + REPLY, Bytes.of(reason));
    return REFUSED;
  }
}

// storeBytes writes a pointer and a length.
function storeBytes(at: usize, bytes: Bytes): void {
  store<usize>(at, bytes.at);
  store<i32>(at, bytes.length, 4);
}

// bytesAt reads a pointer and a length.
function bytesAt(at: usize): Bytes {
  return new Bytes(load<usize>(at), load<i32>(at, 4));
}

// partAt reads an offset and a length, and returns that part of a value.
function partAt(at: usize, value: Bytes | null): Bytes | null {
  const length = load<i32>(at, 4);
  return length > 0 ? new Bytes(value!.at + load<usize>(at), length) : null;
}

// afterVersions returns the address after the records of the versions and the base.
function afterVersions(frame: usize): usize {
  return frame + HEADER_BYTES + VERSION_BYTES * (load<u32>(frame, VERSIONS) + (load<u32>(frame, FLAGS) & 1));
}

// hash hashes a place or a value, with 64-bit FNV-1a.
export function hash(bytes: Bytes): u64 {
  let sum: u64 = 0xcbf29ce484222325;
  for (let i = 0; i < bytes.length; i++) sum = (sum ^ load<u8>(bytes.at + i)) * 0x100000001b3;
  return sum;
}

// log writes a line to the node's log.
export function log(text: string): void {
  const line = Bytes.of(text);
  hostLog(1, line.at, line.length);
}

// handle asks the handler about the conflict in a frame.
export function handle(frame: usize, handler: (c: Conflict) => Verdict): Verdict {
  return handler(new Conflict(frame));
}

// checkConfig implements the export check_config, which lets tables configure the handler. The node calls it before it accepts a configuration.
// check returns the reason for refusing it, or null:
//
//     export function check_config(frame: usize): i32 {
//       return checkConfig(frame, (config) => (config.length > 8 ? "use at most 8 bytes" : null));
//     }
export function checkConfig(frame: usize, check: (config: Bytes) => string | null): Answer {
  return finish(frame, check(bytesAt(frame + ARG)));
}

// listChanges implements the export list_changes, which the node calls for each edit. list returns null, or the reason
// why it cannot list the changes. The edit is then saved without stamps.
export function listChanges(frame: usize, list: (edit: Edit) => string | null): Answer {
  return finish(frame, list(new Edit(frame)));
}

// mergeRules implements the export merge_rules. json-merge then merges the documents with this configuration, and the
// handler is called only for the paths with the rule "own".
export function mergeRules(frame: usize, rules: string): Answer {
  storeBytes(frame + OUT, Bytes.of(rules));
  return DONE;
}

// checkWrite implements the export check_write, which the node calls before it accepts a write to a three-way table.
// check returns the reason for refusing it, or null.
export function checkWrite(frame: usize, check: (write: Write) => string | null): Answer {
  return finish(frame, check(new Write(frame)));
}

// finish returns the status of a call, which has failed if there is a reason.
function finish(frame: usize, reason: string | null): Answer {
  if (reason === null) return DONE;
  storeBytes(frame + REPLY, Bytes.of(reason));
  return REFUSED;
}

// serve runs a function on the call in a frame. It implements the exports command and query:
//
//     export function command(frame: usize): i32 {
//       return serve(frame, (c) => c.reply(c.arg));
//     }
export function serve(frame: usize, run: (c: Call) => Answer): Answer {
  return run(new Call(frame));
}

// noHandler answers every conflict with an error. A plugin without a handler exports it as handle_conflict, which every module needs.
export function noHandler(frame: usize): Verdict {
  storeBytes(frame + REPLY, Bytes.of("the plugin has no conflict handler"));
  return ERROR;
}

export function kv_abi_version(): i32 {
  return 1;
}

// A module that exports merge_three_way declares its handler three-way: given two versions and a base, it applies to one the change that the other
// made to the base. Its tables then merge three-way by default. The function is never called.
export function merge_three_way(): void {}

export function kv_alloc(n: usize): usize {
  return heap.alloc(n);
}

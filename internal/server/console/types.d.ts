// The types that the console's modules share. Most are the parts of internal/server/httpserver/openapi.yaml that it reads.

/** A key or value. A string stands for its UTF-8 bytes. */
type Data = string | Uint8Array;
type Child = Node | string | number | boolean | null | undefined | Child[];
type Tone = "good" | "warn" | "bad" | "info" | "neutral";
type Format = "Text" | "JSON" | "Hex";
type Role = "read" | "write" | "admin";
type Query = Record<string, Data | undefined>;

interface Route { path: string[]; query: Query }
interface Login { token?: string; user?: string; password?: string }
interface User {
  name?: string; role?: Role; metrics: boolean; spaces?: IssuerSpaces[];
  read_prefixes?: string[]; write_prefixes?: string[];
}
interface EndUser {
  user: string; stored_bytes: number; content_bytes: number; new: boolean; blocked: boolean;
  limits?: Record<string, number>; warnings?: string[];
}
interface IssuerSpaces { issuer: string; shared?: string[]; authored?: string[] }

interface Keyed { key?: string; key_base64?: string }
interface Valued {
  value?: string; value_base64?: string; values?: Valued[]; content?: { hash: string; size: number; type?: string };
  deleted?: boolean; absent?: boolean; type?: string;
}
interface Version extends Valued {
  stamp: string; time: string; actor: string; dot: string; expires?: string; author?: { node: string; user?: string; device?: string };
}
interface Overlapping { overlaps?: string[]; num_overlaps?: number }
interface Expiring { expires?: string; persistent?: boolean }
interface Entry extends Keyed, Valued, Expiring, Overlapping {
  state: string; context: string; siblings?: Version[]; base?: Version; new?: boolean; conflict?: string;
  reason?: string; ttl_ms?: number; pending?: boolean;
}

interface Outcome extends Valued { state?: string; verdict: string; reason?: string }
interface MergeCall extends Valued, Overlapping { versions: Version[]; base?: Version; new?: boolean; verdict: string }
interface Excerpt extends Valued { at: string; cut?: boolean; merged?: boolean; version?: Version }
interface Decision {
  call: number; rule: string; place: string; base?: string; older: string; newer: string; merged: string; result: string;
}
interface Overlap { place: string; call: number; sides: Excerpt[]; base: Excerpt; result: Excerpt }
interface Conflict extends Keyed, Outcome, Expiring, Overlapping {
  id: string; table: string; time: string; state: string; open: boolean;
  versions: Version[]; base?: Version; new?: boolean;
  recorded?: Outcome; plugin?: string; fuel?: number; took_ns?: number; merger?: string; restarted?: string;
  calls?: MergeCall[]; num_calls?: number; config?: string; decisions?: Decision[];
  details?: Overlap[]; edits?: Version[]; earlier_overlaps?: boolean; discarded?: boolean; merged_at?: string;
  /** Set by the console for a conflict that it has read from its key, because the journal lacks it. */
  context?: string;
}
interface Choice extends Valued { side: number }
interface Choices { entry?: Entry; choices: Choice[]; prose?: { paths: string[]; handler_config: string } }
interface Holding {
  name: string; incarnation: string; self: boolean; answered: boolean; has: string[]; outdated: string[];
}
interface Explanation { entry: Entry; handler?: Handler; members: Holding[] }
interface Replayed extends Keyed { id: string; before: Outcome; after: Outcome; changed: boolean }

interface Handler {
  plugin: string; number?: number; sha256: string; time: string; disabled?: boolean; reason?: string; merge?: string;
  config?: string; has_rules?: boolean; removals_win?: boolean;
}
interface Shadow {
  handler: Handler; compared: number; different: number; errors: number; traps: number;
  differences: (Keyed & { id: string; live: Outcome; shadow: Outcome })[];
  refused?: number; refusals?: (Keyed & { user?: string; message: string; time: string })[];
}
interface PluginInfo {
  name: string; number: number; sha256: string; size: number; installed: string; builtin?: boolean;
  tables?: string[] | null; shadows?: string[];
  checked?: { needed: number; needed_held: number; good: number; good_held: number; other_limits?: boolean };
  check?: { laws: { name?: string; needed: boolean; state: string; rule?: string; problem?: string }[] };
  runs?: { runs: number; errors: number; traps: number; fuel: number };
}
interface LogLine extends Keyed { time: string; level: string; text: string; table?: string }

type Kind = "eventual" | "local" | "owned" | "content" | "redis" | "strong" | "strong-redis" | "bag" | "sharded";
interface TableInfo {
  name: string; kind?: Kind; keys: number; bytes: number; conflicts: number; unstable: number; warning?: string;
  undecided?: number; total_bytes?: number;
  options: {
    consistency?: string; type?: string; copies?: number; shards?: object; local?: boolean; owned?: string;
    scope?: string; order?: string; storage?: string; evict?: string; handler?: string; history?: string;
  };
  history?: { bytes: number; edits: number };
  active?: Handler; shadow?: Handler; earlier?: Handler[];
  indexes?: { field: string; unique: boolean; each?: boolean; ready: boolean; rows: number; bytes: number }[];
}
interface Shard {
  keys: number; bytes: number; load: number; activity?: string; problem?: string;
  copies: { node: string; leads: boolean; connected: boolean }[];
}

interface Seat { votes: boolean; leads: boolean; connected: boolean; lag: number }
interface Member {
  name: string; http: string; connected: boolean; seat?: Seat; disk_full?: boolean; memory_full?: boolean;
  site?: string; disc?: boolean;
}
interface SiteRisk { tables?: string[]; problem: string; remedy?: string; expected?: boolean }
interface Site {
  name: string; self: boolean; members: string[]; down?: string[]; voters?: string[]; round_trip_ns: number;
  lag_ns: number; may_be_lost: boolean; risks?: SiteRisk[]; notes?: SiteRisk[];
}
interface MemoryStatus { limit: number; data_limit: number; data_bytes: number; evictable_bytes?: number }
interface Status {
  name: string; cluster: string; ready: boolean; uptime_ns: number; restarts: number; members: Member[];
  conflicts: number; undecided?: number; memory_bytes?: number; disk_free_bytes?: number;
  read_replica?: { core?: string; problem?: string; pending?: PendingSummary }; memory?: MemoryStatus;
}
interface PendingSummary { writes: number; blocked: number; bytes: number; max_bytes?: number; age_ns: number }
interface PendingWrite extends Keyed, Valued {
  table: string; age_ms: number; state: string; reason?: string; message?: string;
}
interface MemberHealth {
  name: string; http: string; health: string; problems?: string[]; notes?: string[]; warnings?: string[];
  status?: Status;
}
interface ReadReplica {
  name: string; core: string; state: string; tables: string[]; more_tables?: boolean; lag: number; bytes?: number;
  user?: string; silence_ns: number; device?: { id?: string; pending?: PendingSummary };
}
interface Sample { name: string; labels: Record<string, string>; value: number }

package kv

import (
	"time"

	"github.com/kvnode/kvnode/clock"
)

// Release is the feature level of a node: it numbers the messages, records and tokens that the node
// understands. Nodes of two releases share a cluster during a rolling upgrade. A feature of a
// release is used only while every known member understands it; until then the cluster behaves as
// in the release before.
type Release int

// Member describes one known node of the cluster. HTTP is its address as host:port, prefixed with
// https:// if it uses TLS, or empty if it does not serve HTTP. Route is its address for other
// nodes. Incarnation identifies the node's current run.
type Member struct {
	Name        string      `json:"name"`
	Incarnation clock.Actor `json:"incarnation"`
	HTTP        string      `json:"http"`
	Route       string      `json:"route"`
	Self        bool        `json:"self"`
	Connected   bool        `json:"connected"`
	Ready       bool        `json:"ready"`
	Restarts    int         `json:"restarts"`
	Uptime      string      `json:"uptime,omitempty"`
	// Release is the node's feature level. It is 1 if unknown.
	Release Release `json:"release"`
	// Disc reports that the node stores tables on disk, and so counts towards the acknowledgement
	// level of writes to them.
	Disc bool `json:"disc,omitempty"`
	// DiskFull reports that the node is connected and that its disk is nearly full: the free space
	// is down to the reserve, which ordinary writes may not use.
	DiskFull bool `json:"disk_full,omitempty"`
	// MemoryFull reports that the node is connected and that its data have reached their share of its
	// memory, so that writes that add data are refused.
	MemoryFull bool `json:"memory_full,omitempty"`
	// MemoryExhausted reports that its data have also used up the reserve for replication, so that it
	// takes no more data from other members and may lack their writes. It implies MemoryFull.
	MemoryExhausted bool `json:"memory_exhausted,omitempty"`
	// Site is the node's site. It is empty for DefaultSite; see [Member.SiteName].
	Site string `json:"site,omitempty"`
	// RoundTrip is the round-trip time to a connected member of another site, once it has been measured.
	RoundTrip time.Duration `json:"round_trip_ns,omitempty"`
	// LastHeard is when a member that is not connected was last heard. It is zero if that is unknown.
	LastHeard time.Time `json:"last_heard,omitzero"`
	// Overdue reports that the member has been absent for longer than 24 hours, or than --forget-after, and
	// has not been forgotten.
	Overdue bool `json:"overdue,omitempty"`
	// Seat describes the node's replica of the strong tables, or is nil if it has none. It is
	// always nil in Status.Members.
	Seat *Seat `json:"seat,omitempty"`
}

// Status describes the local node. Tables and Keys count eventual tables only.
type Status struct {
	Name     string        `json:"name"`
	Cluster  string        `json:"cluster"`
	Actor    clock.Actor   `json:"actor"`
	Ready    bool          `json:"ready"`
	Uptime   time.Duration `json:"uptime_ns"`
	Restarts int           `json:"restarts"`
	Members  []Member      `json:"members"`
	// Site is the node's site. It is empty for DefaultSite.
	Site string `json:"site,omitempty"`
	// SiteLag is the least SiteStatus.Lag of the other sites. The node's older writes are also in another site.
	SiteLag time.Duration `json:"site_lag_ns,omitempty"`
	// Release is the highest feature level that every known member understands.
	Release Release `json:"release"`
	Tables  int     `json:"tables"`
	Keys    int     `json:"keys"`
	// Conflicts counts the keys that have siblings.
	Conflicts int `json:"conflicts"`
	// Undecided counts those of them that need a person; see TableInfo.Undecided.
	Undecided int `json:"undecided,omitempty"`
	// Unresolved counts, by table, the keys that a handler has failed to resolve: those that are
	// Failed, Quarantined or Disabled. It omits tables that have none, and may lag by some seconds.
	Unresolved map[string]int `json:"unresolved,omitempty"`
	// DefaultStorage is where the node stores a new eventual table that does not say.
	DefaultStorage Storage `json:"default_storage,omitempty"`
	// MemoryTables names, in order, the tables that lose their keys when all nodes stop. It leaves out those that are
	// meant to: tables that evict or have owned keys, and those for which memory was chosen. It is empty without a data directory.
	MemoryTables []string `json:"memory_tables,omitempty"`
	// ThreeWayTables lists the replicated three-way tables, by name.
	ThreeWayTables []ThreeWayTable `json:"three_way_tables,omitempty"`
	// BootstrapExpect is the node's setting of that name or its default, or 0.
	BootstrapExpect int `json:"bootstrap_expect,omitempty"`
	// ForgetsMembers reports that the node has a setting with which a member that has a disk is forgotten automatically.
	ForgetsMembers bool `json:"forgets_members,omitempty"`
	// Waiting says why BootstrapExpect keeps the node from becoming ready. It is empty if it does not.
	Waiting string `json:"waiting,omitempty"`
	// StartedAlone reports that the node started empty and serves alone, although it was given nodes to join.
	StartedAlone bool `json:"started_alone,omitempty"`
	// ReplacedBy names a node of a cluster that was restored from a backup of this node's. The two exchange no data.
	ReplacedBy string `json:"replaced_by,omitempty"`
	// Receipts describes the tables that devices have written, by name.
	Receipts []TableReceipts `json:"receipts,omitempty"`
	// HistoryBytes is the memory that the records of edits in three-way tables take, and HistoryLimit
	// its bound. Both are 0 while there are no records.
	HistoryBytes int64 `json:"history_bytes,omitempty"`
	HistoryLimit int64 `json:"history_limit,omitempty"`
	// NearLimits lists the limits of plugins that calls at this node have come near in the last 24 hours.
	NearLimits []NearLimit `json:"near_limits,omitempty"`
	// WritesPostponed lists the tables that take no writes at this node, because their plugin checks writes, and is disabled
	// or has not arrived.
	WritesPostponed []string `json:"writes_postponed,omitempty"`
	// PluginWarnings has up to eight sentences on plugins that have failed on writes at this node, or have not checked some.
	PluginWarnings []string `json:"plugin_warnings,omitempty"`
	// Unwritable has up to eight eventual tables that cannot be edited at this node, each with the reason: their
	// acknowledgement level is out of reach, the writes of devices are refused, or their handler is disabled or keeps failing.
	Unwritable map[string]string `json:"unwritable,omitempty"`
	// Backups lists the continuous backups that the cluster expects, by destination.
	Backups []BackupStatus `json:"backups,omitempty"`
	// IndexBytes estimates the memory that the indexes of eventual tables take.
	IndexBytes int64 `json:"index_bytes,omitempty"`
	// Incarnations is the number of entries in the largest vector clock at this node, including
	// incarnations that have stopped. ClockBytes is the size of that clock.
	Incarnations int `json:"incarnations"`
	ClockBytes   int `json:"clock_bytes"`
	// MemoryBytes is the memory that the process's Go runtime holds. DiskFreeBytes is the free space on
	// the disk of the data directory, or zero without one.
	MemoryBytes   uint64 `json:"memory_bytes,omitempty"`
	DiskFreeBytes uint64 `json:"disk_free_bytes,omitempty"`
	// Memory describes the node's memory limit and what counts towards it. It is nil for a read replica.
	Memory *MemoryStatus `json:"memory,omitempty"`
	// Network describes a problem with the external NATS server that the node uses. It is empty if
	// there is none.
	Network string `json:"network,omitempty"`
	// Disc describes a problem with the node's disk and the data that may be lost with it. It is
	// empty if there is none. A loss is reported until an operator removes the damaged store that
	// the node has set aside.
	Disc string `json:"disc,omitempty"`
	// Consistent describes the node's replica of the strong tables. It is nil if there are no
	// strong tables.
	Consistent *ReplicaStatus `json:"consistent,omitempty"`
	// Content describes the node's chunk store. It is nil if there never was a content table.
	Content *ContentStatus `json:"content,omitempty"`
	// Findings counts what the self-audit has found during this incarnation: corrupt keys, and
	// partitions that differ from a peer's.
	Findings int64 `json:"findings"`
	// CatchingUp reports that the node is in the middle of a large repair of eventual tables, and so
	// lacks data that another member has.
	CatchingUp bool `json:"catching_up,omitempty"`
	// MissingLinks lists pairs of members that have not been connected for five seconds, although a third
	// reaches both. A node knows those of its own and of its peers.
	MissingLinks [][2]string `json:"missing_links,omitempty"`
	// NotAtomic reports that every candidate for home node misses a link. A key of an eventual table may
	// then have two home nodes, so that conditions and counters are not atomic.
	NotAtomic bool `json:"not_atomic,omitempty"`
	// Digest is equal on two nodes that have seen the same writes to all eventual tables.
	Digest string `json:"digest"`
	// Routes says how traffic between nodes is protected: "plain", "tls", or "switching" while
	// connections from before a reload are still open.
	Routes string `json:"routes,omitempty"`
	// CertificatesEnding holds the expiry times of the node's certificates that have less than a
	// week left, keyed by use: "http", "route" or "nats".
	CertificatesEnding map[string]time.Time `json:"certificates_ending,omitempty"`
	// Exposed reports that the node accepts anyone on an address other than loopback: HTTP without
	// users or required client certificates, or plain routes.
	Exposed bool `json:"exposed,omitempty"`
	// Users is the fingerprint of the node's users and their rights. It is empty if the node has no
	// users.
	Users string `json:"users,omitempty"`
	// OtherUsers lists the connected members whose users differ from this node's. Every member
	// holds all data, so such a member may admit a client that this node refuses, or the reverse.
	OtherUsers map[string]UsersMismatch `json:"other_users,omitempty"`
	// FailingIssuers names the identity providers whose keys the node cannot fetch or use, and says which keys it has instead.
	FailingIssuers map[string]IssuerKeys `json:"failing_issuers,omitempty"`
	// UnavailableSpaces names the identity providers whose spaces need an operator, and says why: "no_members" if the table
	// of their members is missing, or "renamed" if it was filled under another name of the provider.
	UnavailableSpaces map[string]string `json:"unavailable_spaces,omitempty"`
	// EndUserRoom lists the resources that end users use, and that are at least 60% full.
	EndUserRoom []EndUserRoom `json:"end_user_room,omitempty"`
	// FullNewAccounts names the identity providers whose new accounts the node has refused room in the last five minutes.
	FullNewAccounts []string `json:"full_new_accounts,omitempty"`
	// ReadReplica is set only by a read replica. Tables and Keys then count its copies, and Members
	// are the nodes that it knows.
	ReadReplica *ReadReplicaStatus `json:"read_replica,omitempty"`
}

// ThreeWayTable says whether the options of a three-way table are those that its guarantee needs.
type ThreeWayTable struct {
	Name string `json:"name"`
	// MissingOptions lists those that it lacks, as flags of 'kvnode table alter', such as "--sync always".
	MissingOptions []string `json:"missing_options,omitempty"`
}

// MemoryStatus describes the memory of a node. All sizes are in bytes.
type MemoryStatus struct {
	// Limit is the memory within which the node stays, and DataLimit the share of it at which writes
	// that add data are refused. Both are 0 if there is no limit.
	Limit     int64 `json:"limit"`
	DataLimit int64 `json:"data_limit"`
	// DataBytes is the size of the data. EvictableBytes is the part of it in tables that evict keys
	// to make room.
	DataBytes      int64 `json:"data_bytes"`
	EvictableBytes int64 `json:"evictable_bytes,omitempty"`
	// Uses estimates the memory by use: "tables", "indexes", "history" and "content", which are the
	// data, and "caches", "storage", "plugins", "network", "connections" and "requests".
	Uses map[string]int64 `json:"uses,omitempty"`
	// Scratch is nil unless values have left memory since the node started.
	Scratch *ScratchStatus `json:"scratch,omitempty"`
}

// ScratchStatus describes the values that a node has moved from memory to its scratch files.
type ScratchStatus struct {
	// Values is their number, and Bytes the disk space that they take.
	Values int64 `json:"values"`
	Bytes  int64 `json:"bytes"`
	// Reads counts the values that were read. BlockingReads are those for which other requests had to wait.
	Reads         uint64 `json:"reads"`
	BlockingReads uint64 `json:"blocking_reads"`
	// Failures counts the reads and writes that have failed.
	Failures uint64 `json:"failures"`
}

// EndUserRoom describes a resource that is running short.
type EndUserRoom struct {
	// Resource is "memory", "disk" or "content", and Percent says how full it is.
	Resource string `json:"resource"`
	Percent  int    `json:"percent"`
	// Largest has the prefixes of end users that take the most of it, largest first.
	Largest []PrefixSize `json:"largest,omitempty"`
}

// PrefixSize is what a node keeps for the keys with a prefix, including their earlier values.
type PrefixSize struct {
	Table  string `json:"table"`
	Prefix string `json:"prefix"`
	Bytes  int64  `json:"bytes"`
}

// IssuerKeys says which keys a node has of an identity provider that it cannot reach, or that publishes none.
type IssuerKeys string

// The kinds of IssuerKeys.
const (
	// IssuerKeysOld are those of an earlier fetch. Tokens with a newer key are not accepted.
	IssuerKeysOld IssuerKeys = "old"
	// IssuerKeysNone means that none of the provider's users can log in.
	IssuerKeysNone IssuerKeys = "none"
	// IssuerKeysEmpty is like IssuerKeysNone, but the node has fetched the provider's set, which has no usable key.
	IssuerKeysEmpty IssuerKeys = "empty"
)

// UsersMismatch says how a member's users differ from those of the local node.
type UsersMismatch string

// The ways in which users differ.
const (
	// UsersDifferent means that the member has different users or rights.
	UsersDifferent UsersMismatch = "different"
	// UsersNone means that the member has no users and requires no login.
	UsersNone UsersMismatch = "none"
	// UsersUnknown means that the member does not report its users, as with releases that predate
	// them.
	UsersUnknown UsersMismatch = "unknown"
)

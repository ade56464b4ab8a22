package feed

import (
	"slices"
	"time"

	"github.com/kvnode/kvnode/kv"
)

// Frame is one message of a feed. Any field may be zero.
type Frame struct {
	// Feed is the ID to which syncs are sent. Only the first frame has it.
	Feed string
	// Replicas counts the core's other feeds that select tables. Only the first frame has it. A replica
	// chooses its core by opening a feed without tables at each, and reading that frame.
	Replicas int
	// AcceptsPatches says that the core expands patches in pushes, and makes them for fetches. Only the first frame
	// has it, and only if the request had ReadsPatches.
	AcceptsPatches bool
	// Cluster is set in the first frame, when it has changed, and with every FullCopy, Compare or Absent.
	Cluster *Cluster
	// Time is the time by which the keys of eventual tables expire. Frames of a catch-up lack it.
	Time time.Time
	// Strong is the state of the strong tables after the Live sections so far. Frames of a catch-up
	// lack it, and so do those of a core that has no strong tables.
	Strong *StrongState
	// Answered is the ID of the sync that this frame answers, once its sections are applied.
	Answered uint64
	// Confirmed says, for each of the Deliveries of the answered sync, whether the core had that write.
	// It is also true if waiting cannot help: the user may not read the key, or the table has been replaced.
	Confirmed []bool
	// ShouldMove asks the replica to look for a core with fewer replicas. It may stay.
	ShouldMove bool
	// Refusal says why the feed ends here.
	Refusal *RefusalError
	// Sections apply in order. A table may have several.
	Sections []Section
}

// StrongState describes the core's replica of the strong tables.
type StrongState struct {
	Position
	// Time is the time by which the keys of strong tables expire. It is not a wall-clock time, and
	// only its distance to an entry's Expires has a meaning.
	Time time.Time
	// Staleness is how long ago the core was last known to be up to date, or kv.Forever.
	Staleness time.Duration
}

// Cluster is what a core knows of its cluster.
type Cluster struct {
	Name string
	// Self is the name of the core that sends the feed.
	Self string
	// Cores lists all known members, including Self.
	Cores   []Core
	Lineage Lineage
}

// Core is a member of the cluster.
type Core struct {
	Name string
	// HTTP is its address, as in kv.Member.
	HTTP string
	// IsReached reports that it is the sending core, or is ready and connected to it.
	IsReached bool
}

// IsMajority reports whether the core reaches a majority of the members that it knows. A core that
// has restarted empty may know only itself, so a replica that has a copy uses ReachesMajorityOf and
// Supersedes.
func (c *Cluster) IsMajority() bool { return c.ReachesMajorityOf(c.Cores) }

// ReachesMajorityOf reports whether the core reaches a majority of the given members.
func (c *Cluster) ReachesMajorityOf(members []Core) bool {
	reached := 0
	for _, m := range members {
		if c.Reaches(m.Name) {
			reached++
		}
	}
	return 2*reached > len(members)
}

// Reaches reports whether the core reaches the named member.
func (c *Cluster) Reaches(name string) bool {
	return slices.ContainsFunc(c.Cores, func(core Core) bool { return core.Name == name && core.IsReached })
}

// Section is the part of a frame that is about one table.
type Section struct {
	Kind  Kind
	Table string
	// ID and Options are set for Begin, Alter, Local and Forwarded. The ID changes when the table is
	// created again or transformed. Options.Consistency is kv.Strong for a strong table.
	ID      uint64
	Options kv.TableOptions
	// Indexes is set with Options, and defines the indexes of an eventual table.
	Indexes []kv.Index
	// Access is set for Begin and Alter in a device's feed.
	Access Access
	// Comparison and Buckets are set for Compare. The first tells the comparisons of a feed apart, and the
	// second is the number of buckets.
	Comparison uint64
	Buckets    int
	// Bucket is set for Bucket. It is below the Buckets of the table's Compare section.
	Bucket int
	// Key is set for Delivered.
	Key string
	// Entries are set for Live, CatchUp and Bucket, and apply in order. They are as Get returns them, but TTL
	// is zero, and Expires refers to Frame.Time or, in a strong table, to StrongState.Time. An entry
	// whose Exists is false is a delete, and has only Key and Deleted.
	Entries []kv.Entry
	// References has the references by their index in Entries, where they have only a Key.
	References map[int]Reference
	// Patched has the entries that have to be expanded, likewise.
	Patched map[int]Patched
	// Token is set for Begin and Live of an eventual table. It covers the Live sections so far. For
	// Delivered, it is the context with which the push was answered.
	Token string
}

// Kind says what a section means.
type Kind uint8

// The kinds of section. Their numbers are part of the encoding.
const (
	// Live has the latest changes, or only a newer token.
	Live Kind = iota + 1
	// Begin announces a table and starts its catch-up. It cancels an unfinished one.
	Begin
	// Resume says that the catch-up has the changes since the replica's Copy.
	Resume
	// FullCopy says that the catch-up has all entries.
	FullCopy
	// CatchUp has entries of the catch-up.
	CatchUp
	// Synced ends the catch-up.
	Synced
	// Alter announces new options or indexes, new rights to write, or a new Access.SendTime.
	Alter
	// Absent says that the core has no such table. Like Forbidden, it is sent for a table that was
	// announced, is among Request.Copies, or is selected by a pattern without wildcards.
	Absent
	// Forbidden says that the user may not read a table of this name. The replica must drop its copy.
	Forbidden
	// Local says that the table is a local one, whose keys are never in a feed. It is sent even for a
	// table that is not selected, because a replica must not forward requests for it.
	Local
	// Forwarded says that a selected table is a content table or a sharded one. Its keys are never in
	// a feed, and the replica forwards all requests for it.
	Forwarded
	// Compare takes the place of FullCopy for a device. The catch-up waits for its Sums.
	Compare
	// Bucket replaces all keys of one bucket with its entries, which may be none. Those of a large bucket
	// continue in CatchUp sections.
	Bucket
	// Delivered confirms a write like Frame.Confirmed, but without a sync. It is sent only if the push has asked for it.
	Delivered
	// Reports has no table. Its token is the digest of the reports of overlaps that the device's person is shown, and is
	// sent with the first answer and when it changes. Only a browser asks for it.
	Reports
	// Identity has no table, and is in the first frame if the request had an Opening. Its token describes the login, in JSON.
	Identity
)

// RefusalError says why a core ends a feed.
type RefusalError struct {
	Reason Reason
	// Message is for people.
	Message string
}

// Error implements error.
func (r *RefusalError) Error() string { return string(r.Reason) + ": " + r.Message }

// Reason is the cause of a refusal. A replica treats one that it does not know like NotReady.
type Reason string

// The reasons for a refusal.
const (
	// NotReady means that the core cannot catch up, restarts or stops. Another core may serve.
	NotReady Reason = "not_ready"
	// Overrun means that changes were lost on the way. The replica reconnects with its tokens.
	Overrun Reason = "overrun"
	// Unauthorized means that the user's login is no longer valid.
	Unauthorized Reason = "unauthorized"
)

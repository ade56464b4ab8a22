package feed

import (
	"context"
	"errors"
	"iter"
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
)

// ErrCannotResume means that the changes since a token or version are not known at this core.
var ErrCannotResume = errors.New("the changes since the position are not known")

// Source is a core as its publisher reads it. It must be safe for concurrent use. Only Resume, CatchUp
// and AwaitStrong may wait for other nodes.
type Source interface {
	// Cluster describes the members. The caller keeps the result.
	Cluster() Cluster
	// Now returns the time by which the keys of eventual tables expire.
	Now() time.Time
	// Tables lists the eventual tables, including local ones. It fails unless the core is ready.
	Tables() ([]Table, error)

	// Follow opens the log of an eventual table at its end. Like Resume and Copy, it fails with
	// kv.ErrNoTable unless a table has both the name and the ID.
	Follow(t Table) (Log, error)
	// Resume opens a log that starts with the changes since a token. It fails with ErrCannotResume
	// if it would miss a change, or if the core lacks something that the token has seen.
	Resume(ctx context.Context, t Table, token string) (Log, error)
	// Copy opens a log that starts with all entries.
	Copy(t Table) (Log, error)
	// CatchUp returns once the core has every write to eventual tables that its connected peers had.
	CatchUp(ctx context.Context) error

	// Strong returns the current state of the core's replica of the strong tables. If it has none,
	// the view is nil, and pending names the strong tables that are known to exist.
	Strong() (view StrongView, pending []string)
	// AwaitStrong returns once Strong has a view that is at or after a position, or is of another
	// history. It also returns nil if the cluster has no strong tables.
	AwaitStrong(ctx context.Context, at Position) error
}

// DeviceSource is what a publisher needs for devices, besides a Source. It must be safe for concurrent use.
type DeviceSource interface {
	// ResumeKeys is like Source.Resume, but the log may leave out all other keys.
	ResumeKeys(ctx context.Context, t Table, token string, keys access.Keys) (Log, error)
	// OpenTable gives access to the entries of an eventual table. It fails like Source.Copy.
	OpenTable(ctx context.Context, t Table) (TableReader, error)
	// HasDelivery reports whether the table's logs have a delivered write, or never will.
	HasDelivery(d push.Delivery) bool
	// FindValue returns an earlier value of a key for which isWanted is true, or nil. causal is the context with which
	// the device got that value.
	FindValue(ctx context.Context, t Table, key, causal string, isWanted func([]byte) bool) []byte
}

// TableReader reads the current entries of one eventual table. One goroutine uses it.
type TableReader interface {
	// Keys yields, once and in any order, each of the given keys that exists throughout the iteration. It
	// may also yield some of them that do not exist.
	Keys(keys access.Keys) iter.Seq[string]
	// Get returns a key's entry, whose Exists may be false. The error is kv.ErrNoTable after a drop.
	Get(ctx context.Context, key string) (kv.Entry, error)
	// Count returns about how many keys Keys yields.
	Count(keys access.Keys) int
	// Sums returns the Sums.Buckets of the entries of some keys, with every change before the call. The caller must
	// not modify them. It fails like Get.
	Sums(ctx context.Context, keys access.Keys, buckets int) ([]uint64, error)
}

// Table describes a table of a core.
type Table struct {
	Name string
	// ID changes when the table is created again or transformed. It is unique among strong tables.
	ID      uint64
	Options kv.TableOptions
	// Indexes defines the indexes of an eventual table. It must not be modified.
	Indexes []kv.Index
	// Access is for devices. A Source sets all its fields but Read and Write.
	Access Access
}

// Equal reports whether all fields are equal.
func (t Table) Equal(other Table) bool {
	return t.Name == other.Name && t.ID == other.ID && t.Options == other.Options && slices.Equal(t.Indexes, other.Indexes) &&
		t.Access.Equal(other.Access)
}

// Log reads the changes of one eventual table, each key at its latest change. One goroutine uses it.
type Log interface {
	// Read visits the current entries of the next changed keys, until visit returns false or there
	// are none. An entry whose Exists is false is a delete. Read never waits for changes.
	//
	// A log from Follow is done if this call has reached its end. One from Resume or Copy is done once
	// it has visited every key that had changed before it was opened, and is not read further.
	//
	// The error is kv.ErrNoTable after a drop. After any other, changes may have been lost.
	Read(ctx context.Context, visit func(*kv.Entry) bool) (isDone bool, err error)
	// Token returns the resume token that covers the entries visited so far.
	Token() string
	Close()
}

// StrongView is an immutable snapshot of all strong tables. One goroutine uses it.
type StrongView interface {
	State() StrongState
	// Tables lists the tables that users see. The caller must not modify the result.
	Tables() []Table
	// Changes visits the changes after a version up to that of the view, ordered by version, until
	// visit returns false. It visits only those of the given tables, which are keyed by ID and may
	// come from an earlier view. It fails with ErrCannotResume if it would miss one.
	Changes(after uint64, tables map[uint64]Table, visit func(table, version uint64, e *kv.Entry) bool) error
	// Scan visits a table's entries in key order, until visit returns false.
	Scan(t Table, visit func(*kv.Entry) bool) error
	// Get returns a key's entry, whose Exists may be false.
	Get(t Table, key string) (kv.Entry, error)
	Close()
}

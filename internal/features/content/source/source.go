// Package source declares what content tables need from the engine, which replicates their
// references like any other values. It is a package of its own so that the engine and package
// content do not import each other.
package source

import (
	"context"
	"errors"
	"iter"

	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/internal/model/ref"
	"github.com/kvnode/kvnode/kv"
)

// ErrMoving means that a scan may have missed references that moved to another table.
var ErrMoving = errors.New("a content table was created or is being renamed")

// NoSlots is the range of slots of a member that holds no chunks.
const NoSlots = "none"

// Placement says which chunks a member wants to hold. The zero value is the default.
type Placement struct {
	// Slots is a range such as "170-84", or NoSlots. If it is empty, hashing decides.
	Slots string
	// Weight is the member's share under hashing. Zero means 1.
	Weight int
}

// Member is a known or connected member of the cluster.
type Member struct {
	Placement

	Name string
	// Site is empty for the default site, and for all members until all of them know about sites.
	Site string
	// ID is the member's address on the bus. It changes whenever the member restarts.
	ID                            string
	IsConnected, IsReady, HasDisk bool
}

// Table is a content table.
type Table struct {
	Name   string
	Copies int
}

// Cluster is what the protocols for chunks need. Where a method takes a table, the empty name means
// all content tables. It must be safe for concurrent use.
type Cluster interface {
	// Ready reports whether this node has caught up with its peers.
	Ready() bool
	// Members lists the members by name, including this one.
	Members() []Member
	// Tables lists the content tables by name.
	Tables() []Table
	// Scan visits every stored value, table by table and key by key, including siblings and
	// expired versions. It returns ErrMoving only after it has visited what it could.
	Scan(ctx context.Context, table string, visit func(t Table, key string, stored []byte)) error
	// CatchUp waits until this node has every version that the members have now. It fails if one
	// of them is unreachable.
	CatchUp(ctx context.Context, members []Member) error
	// Sync waits until everything that this node knows is on its disk, if it has one.
	Sync(ctx context.Context) error
	// Position identifies a set of writes that includes those which this node has seen of the
	// keys, or of all keys if none is given.
	Position(table string, keys []string) []byte
	// Await waits until this node has seen the writes of another node's position.
	Await(ctx context.Context, position []byte) error
}

// Engine adds what the verbs on content tables need besides the engine's public methods.
type Engine interface {
	Cluster

	// InUse returns a channel that is closed once this node knows that the cluster has, or has
	// had, a content table.
	InUse() <-chan struct{}
	// IsInUse is a cheaper way to check that.
	IsInUse() bool
	// Options returns a table's options, or false if it is not a content table. It never waits.
	Options(table string) (kv.TableOptions, bool)
	// Marker returns the marker for new references. It creates one if the cluster has none.
	Marker(ctx context.Context) (ref.Marker, error)
	// HasMarker reports whether a marker is one of the cluster's.
	HasMarker(m ref.Marker) bool
	// CheckCreate returns the reason why a new table cannot have these options.
	CheckCreate(name string, o kv.TableOptions) error
	// CheckWrite returns the reason why a put would be refused now, whatever its value. It does
	// not compare versions.
	CheckWrite(ctx context.Context, table, key string, o kv.WriteOptions) error

	// Expire gives a key the time to live in o. It calls prepare with each value that it rewrites.
	Expire(ctx context.Context, table, key string, o kv.WriteOptions, prepare func(stored []byte) error) (kv.Written, error)
	// Conflicts lists the keys that have siblings.
	Conflicts(table string) []string
	// Settle settles one key and counts the outcome. It calls prepare with the value first.
	Settle(ctx context.Context, table, key string, out *kv.Settlement, prepare func(stored []byte) error) error

	// Export describes a table for a backup, and yields a function for each of its keys.
	Export(table string) (archive.Table, iter.Seq[ReadEntry], error)
}

// Restorer restores the content tables of one backup, which the engine has checked.
type Restorer interface {
	// Restore drops the existing table if dropsFirst is set, calls fill, and then makes the result the
	// current table. It returns the table's counts if it has changed, even with an error.
	Restore(ctx context.Context, table string, dropsFirst bool, fill func(Target) error) ([]kv.RestoredTable, error)
}

// Target is the table that a restore fills. Unless that is the current one, it has a name of its own.
type Target struct {
	Table

	// Import writes keys, and waits until the connected members have them.
	Import func(ctx context.Context, entries []archive.Entry) error
}

// ReadEntry returns the current backup record of one key, or nil if the key is absent.
type ReadEntry func() *archive.Entry

type referencesKey struct{}

// WithReferences marks a call of the engine as one that reads and writes references. The engine
// serves the keys of content tables only to such calls, and those of other tables only to others.
//
// The flag is in the context because it applies to every verb of the engine, and reads such as Get take no options.
func WithReferences(ctx context.Context) context.Context {
	return context.WithValue(ctx, referencesKey{}, true)
}

// HasReferences reports whether a context comes from WithReferences.
func HasReferences(ctx context.Context) bool { return ctx.Value(referencesKey{}) != nil }

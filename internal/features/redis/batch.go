// Package redis implements the Redis commands on keys, as functions of values and a time.
//
// A [Batch] is a series of commands of one client. A [Tx] runs it against a [Keyspace], and buffers
// its writes. It neither stores nor waits for anything. That is left to the two kinds of table: an
// eventual one runs the Tx at the table's home node, and a strong one inside a transaction. Either may
// run a batch again, if what it has read has changed before the commit.
//
// The packages below this one have the data types (value), Lua (script), and the connections with
// everything that does not involve a table (server).
package redis

import (
	"context"
	"fmt"
	"time"

	"github.com/kvnode/kvnode/internal/base/format/resp"
	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/features/redis/value"
	"github.com/kvnode/kvnode/kv"
)

// The limits of a batch, and so of any one command, transaction or script.
const (
	// MaxBytes applies to the request, the replies and the writes, each on its own.
	MaxBytes = 24 << 20
	// MaxValueBytes leaves room for the key and the header of a typed value.
	MaxValueBytes = kv.MaxValueBytes - 4<<10
	// MaxListedKeys applies to KEYS.
	MaxListedKeys = 100_000
	// SmallReplyBytes applies to the replies of a batch with OnlySmallReplies.
	SmallReplyBytes = 128 << 10
)

// Timeout is the time within which a command is answered. It is below the time after which common
// clients give up and send the command again.
const Timeout = 2400 * time.Millisecond

// ErrNotRedis refuses a table of another type.
var ErrNotRedis = fmt.Errorf("%w: the selected table is not of type redis: "+
	"select another, or drop it and create it again with --type redis", kv.ErrUnsupported)

// Tables is the Redis tables of a node. All methods may return kv.ErrNoTable and ErrNotRedis.
type Tables interface {
	// Run runs at least the first command of a batch, and overwrites the result. It retains neither.
	// After kv.ErrNotAcknowledged and kv.ErrOutcomeUnknown the writes may have been applied.
	Run(ctx context.Context, table string, b *Batch, r *Result) error
	// Scan visits about count keys from a cursor on, possibly none, until visit returns false.
	// It returns the next cursor, which is 0 at the end. Every node can continue from it.
	Scan(ctx context.Context, table string, cursor uint64, count int, visit func(key string, kind value.Kind) bool) (uint64, error)
}

// Batch is commands that run without those of other clients in between. Like the types below, it is
// part of a frame between nodes.
type Batch struct {
	_ struct{} `cbor:",toarray"`

	// Commands is the output of resp.AppendCommand.
	Commands []byte
	// Writes is false if the commands only read.
	Writes  bool
	IsRESP3 bool
	// IsTransaction makes the commands those of one EXEC, which has a single reply. It fails if a
	// watched key has changed.
	IsTransaction bool
	// Watches, outside a transaction, are those of the commands' keys that were absent at WATCH.
	Watches []Watch
	// MayPublish is the user's right to PUBLISH from a script.
	MayPublish bool
	// OnlySmallReplies says that the sender has not set memory aside for large ones.
	OnlySmallReplies bool

	// ReplyBytes, if not 0, is the memory that the caller has set aside for the replies. Memory is the
	// limit from which the run reserves whatever else it needs. Neither travels to another node.
	ReplyBytes int             `cbor:"-"`
	Memory     *memlimit.Limit `cbor:"-"`
	// ReservedBytes is all that the caller on this node has reserved for the batch.
	ReservedBytes int `cbor:"-"`
	// Seed determines the choices of SPOP and the like, so a batch that runs again repeats them. A node
	// that receives the batch from another sets its own.
	Seed uint64 `cbor:"-"`
	// LargeKeys is that of this node, or nil. Only strong tables use it, since the engine has its own reference.
	LargeKeys LargeKeys `cbor:"-"`
}

// IsPlainRead reports whether the batch may run on any copy of an eventual table.
func (b *Batch) IsPlainRead() bool { return !b.Writes && !b.IsTransaction }

// Watch is the version that a key had at a WATCH.
type Watch struct {
	_ struct{} `cbor:",toarray"`

	Key     []byte
	Version uint64
}

// Result is the outcome of a batch.
type Result struct {
	_ struct{} `cbor:",toarray"`

	// Consumed is the length of the commands that were run. A batch ends early to stay within the
	// limits, and the rest must be submitted again.
	Consumed int
	Replies  []byte
	// Messages are to be published now that the writes are committed.
	Messages []Message
	// Watches are those that the commands have begun.
	Watches []Watch
	// NeedsLargeReplies says that nothing was done, because of Batch.OnlySmallReplies or
	// Batch.ReplyBytes. Replies then holds NeededBytes as an integer, unless an older node has answered.
	NeedsLargeReplies bool
	// HasFoundWatched says that a key of Batch.Watches exists now. EXEC must then fail, even if the key
	// is deleted again, because the client may have read it.
	HasFoundWatched bool
}

// IsValidFor reports whether a result from another node can be that of a batch.
func (r *Result) IsValidFor(b *Batch) bool {
	last := 0
	for _, m := range r.Messages {
		at := m.Position()
		if at >= 0 && at < last {
			return false
		}
		last = max(last, at)
	}
	return last <= len(r.Replies) && r.Consumed >= min(1, len(b.Commands)) && r.Consumed <= len(b.Commands)
}

// NeededBytes returns the Batch.ReplyBytes with which to repeat a batch that NeedsLargeReplies.
func (r *Result) NeededBytes() int {
	if reply, _ := resp.ParseReply(r.Replies); reply.Type == resp.Integer && reply.Number > 0 {
		return int(min(reply.Number, MaxBytes))
	}
	return kv.MaxValueBytes
}

// Size returns about the memory that a result holds.
func (r *Result) Size() int {
	size := len(r.Replies)
	for _, m := range r.Messages {
		size += m.size()
	}
	return size
}

// Keyspace is one table, for one run of a batch. In a plain read, its methods must not
// retain their keys.
type Keyspace interface {
	// Now returns when the batch began, in Unix milliseconds by the clock by which keys expire. Elapsed
	// returns the time since then.
	Now() int64
	Elapsed() time.Duration
	// Load returns the value of a key, which may have expired.
	Load(key string) (Row, error)
	// Version identifies the current state of a key that was loaded. Every write changes it.
	Version(key string) uint64
	// Author returns the author of the batch's changes to a key that was loaded.
	Author(key string, loaded *Row) value.Author
	// Deletion returns that of every Author, without the need to load a key.
	Deletion() value.Deletion
	// MaxWriteBytes returns the limit on the keys and values that one commit writes.
	MaxWriteBytes() int
}

// Row is what a table has for a key.
type Row struct {
	value.Value

	// IsUndecided says that the key has siblings on which the table's handler has no verdict.
	IsUndecided bool
	// HasNewExpiry says that a command has set Expires, even if to the same time.
	HasNewExpiry bool
	// Handle is for the Keyspace's own use.
	Handle int
}

// Scripts runs Lua scripts; see package script.
type Scripts interface {
	Run(out *resp.Writer, source []byte, keys, argv [][]byte, deadline time.Time, call func(args [][]byte) ([]byte, error)) error
}

// Empty is the Keyspace of a database that has no table yet, at a time in Unix milliseconds.
type Empty int64

// Now implements Keyspace.
func (e Empty) Now() int64 { return int64(e) }

// Elapsed implements Keyspace.
func (Empty) Elapsed() time.Duration { return 0 }

// Load implements Keyspace.
func (Empty) Load(string) (Row, error) { return Row{}, nil }

// Version implements Keyspace.
func (Empty) Version(string) uint64 { return 0 }

// Author implements Keyspace.
func (Empty) Author(string, *Row) value.Author { return value.Author{} }

// Deletion implements Keyspace.
func (Empty) Deletion() value.Deletion { return value.LeaveTombstone }

// MaxWriteBytes implements Keyspace.
func (Empty) MaxWriteBytes() int { return MaxBytes }

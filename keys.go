package kvnode

import (
	"context"
	"io"
	"iter"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/features/lock"
	"github.com/kvnode/kvnode/internal/model/recentsaves"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/tables"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// The verbs on keys. Each passes its arguments to the method of the same name in internal/node, except those that are
// made of other verbs, such as Modify and Lock.

var (
	_ kv.ContentStore          = (*Node)(nil)
	_ kv.ContentVerifier       = (*Node)(nil)
	_ kv.HistoryStore          = (*Node)(nil)
	_ kv.OverlapReporter       = (*Node)(nil)
	_ kv.InteractiveTransactor = (*Node)(nil)
	_ kv.Locker                = (*Node)(nil)
	_ kv.Remover               = (*Node)(nil)
	_ kv.Resumer               = (*Node)(nil)
	_ kv.ScanCaller            = (*Node)(nil)
	_ kv.Scanner               = (*Node)(nil)
	_ kv.SiblingOpener         = (*Node)(nil)
	_ kv.Transactor            = (*Node)(nil)
	_ kv.Updater               = (*Node)(nil)
)

// Get reads one key. With ErrNotFound it still returns an entry, whose Context can make a later
// write conditional on the key being absent.
func (n *Node) Get(ctx context.Context, table, key string) (entry Entry, err error) {
	return partsOf(n).Get(ctx, table, key)
}

// Value is a faster Get that returns only the value and its version. The bytes belong to the node
// and must not be changed.
//
// The version identifies the write that stored the value, and is the same at all nodes. It is zero
// while the key has siblings, and has no actor in a strong table.
func (n *Node) Value(ctx context.Context, table, key string) (value []byte, version clock.Dot, err error) {
	return partsOf(n).Value(ctx, table, key)
}

// GetMany returns one entry for each key, in the order of the keys. An absent key is not an error:
// Exists is false for its entry.
func (n *Node) GetMany(ctx context.Context, table string, keys []string) ([]Entry, error) {
	return partsOf(n).GetMany(ctx, table, keys)
}

// Match yields the entries that a pattern selects.
func (n *Node) Match(ctx context.Context, table string, p Pattern) iter.Seq2[Entry, error] {
	return partsOf(n).Match(ctx, table, p)
}

// Scan yields the entries that a query selects, in key order; see [kv.Scanner].
func (n *Node) Scan(ctx context.Context, table string, q Query) iter.Seq2[Entry, error] {
	return partsOf(n).Scan(ctx, table, q)
}

// ScanPage returns the entries that Scan yields, and a cursor with which any node can continue
// after the query's Limit.
func (n *Node) ScanPage(ctx context.Context, table string, q Query) (Page, error) {
	return partsOf(n).ScanPage(ctx, table, q)
}

// Count returns the number of entries that Scan would yield.
func (n *Node) Count(ctx context.Context, table string, q Query) (int, error) {
	return partsOf(n).Count(ctx, table, q)
}

// Watch yields the keys that a pattern selects as they change. In an eventual table it yields the
// latest state of each, not every intermediate one. The subscription is active when Watch returns, and
// lasts until ctx is done or the iteration stops. The sequence can be run only once.
//
// It fails with ErrOverloaded if the reader does not keep up, and with ErrNoTable if the table is dropped.
// If the node restarts in place, the watch may stop with ErrClosed, and has to be started again.
func (n *Node) Watch(ctx context.Context, table string, p Pattern) iter.Seq2[Change, error] {
	return partsOf(n).Watch(ctx, table, p)
}

// WatchSince is a Watch that can be resumed. since is the resume token of a change, from any node,
// or [SinceNow] or [SinceStart]; see [kv.Resumer].
func (n *Node) WatchSince(ctx context.Context, table string, p Pattern, since string) (iter.Seq2[Change, error], error) {
	return partsOf(n).WatchSince(ctx, table, p, since)
}

// Put writes values and returns the entries that they replaced. The values are copied. If a key occurs
// more than once, its last value wins. An empty batch writes nothing.
//
// Without options, a put replaces all versions of the key that this node knows. To change a value that
// others may change too, use [Node.Modify].
//
// In a strong table a batch is one transaction. In an eventual table it is applied atomically at this
// node, but other nodes may see its keys appear one by one. There, conditional writes and all writes
// to a table with [HomeOrder] are decided at the key's home node. A batch to such a table may succeed in
// part, and return a [RefusedKeysError].
//
// These errors mean that nothing has changed: ErrNoTable, ErrBadKey, ErrValueTooLarge, ErrInvalidValue,
// ErrBadContext, ErrBadTTL, ErrConflict, ErrErased, ErrTooManySiblings, ErrNoQuorum, ErrNotReady and
// ErrOverloaded. After ErrNotAcknowledged, ErrOutcomeUnknown or the error of ctx, the write may have
// been applied.
func (n *Node) Put(ctx context.Context, table string, kvs []KV, opts ...WriteOption) (Written, error) {
	return partsOf(n).Put(ctx, table, kvs, kv.GatherOptions(opts...))
}

// Set is a faster Put for one key that returns no result.
func (n *Node) Set(ctx context.Context, table, key string, value []byte, opts ...WriteOption) error {
	return partsOf(n).Set(ctx, table, key, value, kv.GatherOptions(opts...))
}

// Delete removes keys and returns the entries that they had. A key may occur more than once, and
// the list may be empty.
func (n *Node) Delete(ctx context.Context, table string, keys []string, opts ...WriteOption) (Written, error) {
	return partsOf(n).Delete(ctx, table, keys, kv.GatherOptions(opts...))
}

// Remove takes one value out of a key of a bag. In any other strong table it deletes the key only if
// it has exactly this value; see [kv.Remover].
func (n *Node) Remove(ctx context.Context, table, key string, value []byte, opts ...WriteOption) (Removal, error) {
	return partsOf(n).Remove(ctx, table, key, value, kv.GatherOptions(opts...))
}

// DeleteMatching deletes the keys that a pattern selects, and returns their number; see [kv.Scanner].
func (n *Node) DeleteMatching(ctx context.Context, table string, p Pattern, opts ...WriteOption) (int, error) {
	return partsOf(n).DeleteMatching(ctx, table, p, kv.GatherOptions(opts...))
}

// Modify reads a key, and writes the result of fn with the context of that read. It is the way for a
// program to change a value in a table that merges, and unlike Update it never needs another node; see
// [kv.Modify].
func (n *Node) Modify(ctx context.Context, table, key string, fn UpdateFunc, opts ...WriteOption) (Written, error) {
	return kv.Modify(ctx, n, table, key, fn, opts...)
}

// Save writes value as an edit of the entry seen, however old that is. It is the way to store what a person has
// edited; see [kv.Save].
func (n *Node) Save(ctx context.Context, table string, seen Entry, value []byte, opts ...WriteOption) (Entry, error) {
	return n.saves.Save(ctx, n, table, seen, value, opts...)
}

// Apply merges the change from base to value into a key, as when the office accepts an edit that was refused at a device. It is
// a [Node.Save] that names no version, with the same options and errors. A nil base makes it a creation.
//
// Each call counts, unless it repeats the CallOptions.IdempotencyKey of a recent one.
func (n *Node) Apply(ctx context.Context, table, key string, base, value []byte, opts ...WriteOption) (Entry, error) {
	return n.Save(ctx, table, recentsaves.EntryOfBase(key, base), value, opts...)
}

// Update replaces the value of a key with the result of fn. If the key has changed by the time fn
// returns, fn runs again. The key keeps its expiry time unless [WithTTL] is given.
//
// In a strong table this is always atomic. In an eventual table it is atomic as long as the members are
// connected, or with [SiteScope] within each site. Other updates, increments and conditional writes of
// the key then wait for fn, but for at most a second.
//
// In a table that is three-way or has the handler json-merge, a key with unresolved siblings is
// ErrConflict, and fn is not called, unless [AllowUnresolved] is given. In other tables fn gets the
// siblings, and its result replaces them all.
//
// The other errors are those of fn and of [Node.Put].
func (n *Node) Update(ctx context.Context, table, key string, fn UpdateFunc, opts ...WriteOption) (Written, error) {
	return partsOf(n).Update(ctx, table, key, fn, kv.GatherOptions(opts...))
}

// UpdateAll calls Update for each key of a table, and returns the number of keys that were written
// or deleted. It is not a transaction: updates before an error remain.
func (n *Node) UpdateAll(ctx context.Context, table string, fn UpdateFunc, opts ...WriteOption) (updated int, err error) {
	return partsOf(n).UpdateAll(ctx, table, fn, kv.GatherOptions(opts...))
}

// Incr adds to the integer at a key and returns the sum. An absent key counts as 0, and adding 0 writes
// nothing. The key keeps its expiry time; a key without one gets that of [WithTTL]. The value is a
// decimal number, except in a table with the handler counter, which has a format of its own.
//
// It is as atomic as [Node.Update]. In an eventual table, increments on both sides of a network split
// add up, unless the table has a plugin of yours or a rule for the whole value, which then decides. An
// eventual table returns ErrUnsupported where they could not add up, and for an idempotency key.
//
// The other errors are ErrNotNumber, ErrConflict if the key has unresolved siblings, and those of
// [Node.Put].
func (n *Node) Incr(ctx context.Context, table, key string, by int64, opts ...WriteOption) (Counted, error) {
	return partsOf(n).Incr(ctx, table, key, by, kv.GatherOptions(opts...))
}

// Expire sets a key's time to live, counted from now; see [kv.Updater].
func (n *Node) Expire(ctx context.Context, table, key string, ttl time.Duration, opts ...WriteOption) (Written, error) {
	return partsOf(n).Expire(ctx, table, key, ttl, kv.GatherOptions(opts...))
}

// Persist removes a key's time to live.
func (n *Node) Persist(ctx context.Context, table, key string, opts ...WriteOption) (Written, error) {
	return n.Expire(ctx, table, key, Forever, opts...)
}

// PutFrom reads a value to its end and writes it. A content table takes up to 64 GiB, without
// holding them in memory; see [kv.ContentStore].
func (n *Node) PutFrom(ctx context.Context, table, key string, value io.Reader, opts ...WriteOption) (Written, error) {
	return partsOf(n).PutFrom(ctx, table, key, value, kv.GatherOptions(opts...))
}

// OpenValue opens a value of any size for reading; see [kv.ContentStore].
func (n *Node) OpenValue(ctx context.Context, table, key string) (io.ReadSeekCloser, error) {
	return partsOf(n).OpenValue(ctx, table, key)
}

// OpenSibling opens one version of a key of a content table; see [kv.SiblingOpener].
func (n *Node) OpenSibling(ctx context.Context, table, key, dot string) (io.ReadSeekCloser, error) {
	return partsOf(n).OpenSibling(ctx, table, key, dot)
}

// IsContentTable reports whether this node knows a table to be a content table. It never waits.
func (n *Node) IsContentTable(table string) bool {
	return partsOf(n).IsContentTable(table)
}

// Erase deletes keys permanently. Any later edit of their old values fails with ErrErased, and those that an absent
// member has accepted are removed when it returns. The old values also leave the conflict journal and the caches of
// every member. The keys can be created again. Erase works for keys that are already deleted, and can be repeated
// after any error.
//
// A strong table refuses it with ErrUnsupported. With ErrOldMembers nothing was deleted.
func (n *Node) Erase(ctx context.Context, table string, keys []string, opts ...WriteOption) (written Written, _ error) {
	return partsOf(n).Erase(ctx, table, keys, kv.GatherOptions(opts...))
}

// ErasePrefix is Erase for all keys with a prefix that the table has or has had. It returns the number of keys that it
// has deleted. The prefix must not be empty.
func (n *Node) ErasePrefix(ctx context.Context, table, prefix string, opts ...WriteOption) (deleted int, _ error) {
	return partsOf(n).ErasePrefix(ctx, table, prefix, kv.GatherOptions(opts...))
}

// EraseTable is ClearTable, and also does what Erase does for all keys that the table has or has had.
func (n *Node) EraseTable(ctx context.Context, name string) error {
	return partsOf(n).EraseTable(ctx, name)
}

// History lists the edits of a key, newest first. The table needs the option History; see [kv.HistoryStore].
func (n *Node) History(ctx context.Context, table, key string, q HistoryQuery) (HistoryPage, error) {
	return partsOf(n).History(ctx, table, key, q)
}

// Revision returns what the author of an edit saw and saved. An edit that is not kept is ErrNotFound.
func (n *Node) Revision(ctx context.Context, table, key, id string) (Revision, error) {
	return partsOf(n).Revision(ctx, table, key, id)
}

// Undo takes one edit back, and keeps the later ones. It returns ErrConflict, and writes nothing, if that would discard
// a later edit or change nothing, or if the edit is already undone. So it is safe to repeat. To redo, undo the undo.
func (n *Node) Undo(ctx context.Context, table, key, id string) (Undone, error) {
	return partsOf(n).Undo(ctx, table, key, id)
}

// UndoAll takes back a group of edits, or all that a user has made under a prefix since a time; see [kv.BulkUndoer].
func (n *Node) UndoAll(ctx context.Context, table string, q UndoQuery) (UndoPage, error) {
	return partsOf(n).UndoAll(ctx, table, q)
}

// OverlapReports lists the overlaps of the edits of a user, or of a device without one; see [kv.OverlapReporter].
func (n *Node) OverlapReports(ctx context.Context, of Person) ([]OverlapReport, error) {
	all, err := partsOf(n).OverlapReports(ctx, of)
	return all[max(len(all)-kv.MaxOverlapReports, 0):], err
}

// DismissOverlapReports hides some of a person's reports; see [kv.OverlapReporter].
func (n *Node) DismissOverlapReports(ctx context.Context, of Person, reports ...OverlapReport) error {
	return partsOf(n).DismissOverlapReports(ctx, of, reports...)
}

// Edits returns the next page of a table's edits, each of which it delivers at least once; see [kv.EditFeed].
func (n *Node) Edits(ctx context.Context, table string, q EditFeedQuery) (EditFeedPage, error) {
	return partsOf(n).Edits(ctx, table, q)
}

// Trash lists the deleted keys in order, each with the delete to undo.
func (n *Node) Trash(ctx context.Context, table string, q TrashQuery) (TrashPage, error) {
	return partsOf(n).Trash(ctx, table, q)
}

// CallCommand runs the function "command" of an installed plugin, which may change the call's keys
// atomically. If it refuses or traps, the error is a [*FunctionError] and nothing is written; see
// [kv.FunctionCaller]. [kv.CallAll] calls a command on every key of a table.
func (n *Node) CallCommand(ctx context.Context, table string, c FunctionCall, opts ...WriteOption) (FunctionResult, error) {
	return partsOf(n).CallCommand(ctx, table, c, kv.GatherOptions(opts...))
}

// CallQuery runs the function "query" of an installed plugin, which only reads the call's keys. It
// returns ErrNotFound if all of them are absent.
func (n *Node) CallQuery(ctx context.Context, table string, c FunctionCall) (FunctionResult, error) {
	return partsOf(n).CallQuery(ctx, table, c)
}

// Lock acquires a lock on a key of a strong table, and renews it until it is released or lost; see
// [kv.Locker]. Release it before you close the node, or others must wait until it expires.
func (n *Node) Lock(ctx context.Context, table, key string, o LockOptions) (Lock, error) {
	return n.lockKey(table, key).Acquire(ctx, o)
}

// LockHolder returns the current holder of a lock, or the zero value if there is none.
func (n *Node) LockHolder(ctx context.Context, table, key string) (LockHolder, error) {
	return n.lockKey(table, key).Holder(ctx)
}

// WatchLock yields the current holder of a lock and then each change; see [kv.Locker]. If the
// candidates for a role all wait for one lock, its holder is their leader.
func (n *Node) WatchLock(ctx context.Context, table, key string) iter.Seq2[LockHolder, error] {
	return n.lockKey(table, key).Watch(ctx)
}

func (n *Node) lockKey(table, key string) lock.Key {
	return lock.Key{Store: lockStore{n}, Table: table, Name: key}
}

// lockStore implements [lock.Store].
type lockStore struct{ *Node }

// IsTemporary is false for all errors once the node has stopped.
func (s lockStore) IsTemporary(err error) bool {
	select {
	case <-partsOf(s.Node).Done():
		return false
	default:
		return rest.ProblemOf(err).Exit == rest.ExitUnavailable
	}
}

// Tx is one run of a transaction's function. It reads all strong tables at one version, overlaid
// with its own writes, whose entries have neither a context nor an expiry time. It is not safe for
// concurrent use.
type Tx struct {
	inner any // see innerOf
}

// Get returns the entry of a key, or ErrNotFound.
func (tx *Tx) Get(table, key string) (Entry, error) { return innerOf(tx).Get(table, key) }

// Put sets a key to a copy of value, with the table's default time to live. In a bag it adds the
// value, and an existing key keeps its expiry time. A unique index is checked at once, so to move a
// value from one key to another, change the first key first.
func (tx *Tx) Put(table, key string, value []byte) error { return innerOf(tx).Put(table, key, value) }

// PutFor is like Put, with a time to live, which may be Forever.
func (tx *Tx) PutFor(table, key string, value []byte, ttl time.Duration) error {
	return innerOf(tx).PutFor(table, key, value, ttl)
}

// Delete removes a key, if it exists.
func (tx *Tx) Delete(table, key string) error { return innerOf(tx).Delete(table, key) }

// Incr adds to the integer stored at a key, and returns the sum. An absent key counts as 0.
func (tx *Tx) Incr(table, key string, by int64) (int64, error) {
	return innerOf(tx).Incr(table, key, by)
}

// Scan yields the entries that match a query as of the start of the loop, in key order. The part of
// the query's range that the loop covers, including absent keys, is validated at commit.
//
// With Query.Index the order is that of the index. An entry that the loop changes before it is
// reached is then yielded with its new value, or skipped if its field has changed.
func (tx *Tx) Scan(table string, q Query) iter.Seq2[Entry, error] { return innerOf(tx).Scan(table, q) }

// Match is like Scan, for a pattern.
func (tx *Tx) Match(table string, p Pattern) iter.Seq2[Entry, error] {
	return innerOf(tx).Match(table, p)
}

// First returns the first entry of a table. Like Last, Next and Prev, it returns ErrNotFound if
// there is none.
func (tx *Tx) First(table string) (Entry, error) { return innerOf(tx).First(table) }

// Last returns the last entry of a table.
func (tx *Tx) Last(table string) (Entry, error) { return innerOf(tx).Last(table) }

// Next returns the first entry after key, which need not exist.
func (tx *Tx) Next(table, key string) (Entry, error) { return innerOf(tx).Next(table, key) }

// Prev returns the last entry before key, which need not exist.
func (tx *Tx) Prev(table, key string) (Entry, error) { return innerOf(tx).Prev(table, key) }

// Nest runs do as a nested transaction. If do returns an error or panics, its writes are rolled
// back. Its reads and locks are kept.
func (tx *Tx) Nest(do func(*Tx) error) error {
	return innerOf(tx).Nest(func(*tables.Tx) error { return do(tx) })
}

// Lock keeps other transactions from writing or locking a key until this one finishes. An older
// transaction may preempt the lock, in which case this one runs again. Locks only avoid retries;
// they are never needed for correctness.
func (tx *Tx) Lock(table, key string) error { return innerOf(tx).Lock(table, key) }

// RLock is like Lock, but takes a shared lock.
func (tx *Tx) RLock(table, key string) error { return innerOf(tx).RLock(table, key) }

// LockTable is like Lock, for all keys of a table, or in a sharded table of the key group.
func (tx *Tx) LockTable(table string) error { return innerOf(tx).LockTable(table) }

// RLockTable is like RLock, for all keys of a table.
func (tx *Tx) RLockTable(table string) error { return innerOf(tx).RLockTable(table) }

// Remove takes a value out of a key of a bag, and deletes the key if that was its last. On any other
// table it deletes the key only if it has exactly this value. It reports whether the key had the
// value.
func (tx *Tx) Remove(table, key string, value []byte) (bool, error) {
	return innerOf(tx).Remove(table, key, value)
}

// TxOption is an option of [Node.Transact].
type TxOption func(*txOptions)

type txOptions struct {
	attempts int
	keyGroup KeyGroup
}

// Attempts limits how often a transaction's function is run. If the last attempt fails too, the
// error is ErrConflict or ErrLocked. A number below 1 means no limit.
func Attempts(n int) TxOption { return func(o *txOptions) { o.attempts = max(n, 0) } }

// InKeyGroup names the key group of a transaction on a sharded table, by any of its keys. The
// transaction cannot use other keys or tables. If the table is not sharded, it restricts nothing.
func InKeyGroup(table, key string) TxOption {
	return func(o *txOptions) { o.keyGroup = kv.KeyGroup{Table: table, Key: key} }
}

// Transact runs a function as a serializable transaction on strong tables. After a conflict the
// function is run again, until ctx is done, or for 5 s if ctx has no deadline. If the function
// returns an error or panics, nothing is written, and the caller gets that error or panic.
// ErrOutcomeUnknown is the only error after which the transaction may have been applied.
//
// The node cannot tell whether two calls pass the same function. So once a transaction has been
// applied under an idempotency key, any other transaction with that key succeeds without being run.
func (n *Node) Transact(ctx context.Context, do func(*Tx) error, opts ...TxOption) error {
	var o txOptions
	for _, opt := range opts {
		opt(&o)
	}
	return partsOf(n).Transact(ctx, strong.TxOptions{Attempts: o.attempts, KeyGroup: o.keyGroup}, func(tx *tables.Tx) error {
		return do(&Tx{inner: tx})
	})
}

// Txn runs a transaction that is given as one request of conditions and steps; see [kv.Txn].
func (n *Node) Txn(ctx context.Context, t kv.Txn) (kv.TxnResult, error) {
	return partsOf(n).Txn(ctx, t)
}

// Converse runs an interactive transaction made of several such requests, as a session over HTTP
// does; see [kv.InteractiveTransactor]. Programs that embed a node should use Transact.
func (n *Node) Converse(ctx context.Context, run func(kv.TxnPart) error) (version uint64, err error) {
	return partsOf(n).Converse(ctx, run)
}

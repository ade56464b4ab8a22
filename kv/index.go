package kv

import "context"

// The limits of indexes.
const (
	// MaxIndexes is the most indexes that a table may have.
	MaxIndexes = 8
	// MaxIndexRows is the most rows that one key may have. A strong table counts all its indexes
	// together, and refuses a write beyond that. An eventual table cannot refuse a merge, so each of its
	// indexes has the first MaxIndexRows distinct elements; see IndexInfo.TruncatedKeys.
	MaxIndexRows = 1000
	// MaxFieldBytes is the longest path of an indexed field.
	MaxFieldBytes = 256
)

// Indexer is a Store whose tables can have indexes on JSON fields. Read an index with Query.Index.
// On a sharded, content or Redis table these methods return ErrUnsupported.
//
// Each node builds its own rows of an eventual table's index, from the values that its readers see.
// The job describes the build on the node that is asked.
//
// A lookup in an eventual table first brings the index up to date, so it may wait for the merges of
// other keys. With an index, every node runs the handler on every conflict, even if no client reads
// it. If both sides of a network split add or drop indexes, all changes apply, and for one field the
// later wins. The table can then have more than MaxIndexes.
type Indexer interface {
	// AddIndex defines an index and starts the job that builds it, without waiting; see [AwaitJob].
	// Writes continue meanwhile. If the table has an equal index already, it returns that index's
	// job with Existed set. Errors: ErrBadIndex, ErrIndexExists, ErrOldMembers, ErrLocked during a
	// transform, and ErrUnsupported for a unique index on an eventual table.
	AddIndex(ctx context.Context, table string, index Index) (Job, error)
	// DropIndex removes an index, and cancels its build if that is still running. Errors:
	// ErrNoIndex, and ErrLocked during a transform.
	DropIndex(ctx context.Context, table, field string) error
}

// Index defines an index. It finds the keys whose value is a JSON object that has null, a boolean,
// a number or a string at Field. It skips all other values, and they never fail a write.
type Index struct {
	// Field is a path of member names separated by dots, such as "address.city".
	Field string `json:"field"`
	// Unique makes a write fail with ErrDuplicate if another key has the same value in the field.
	// Any number of keys may have null. Only a strong table can have such an index.
	Unique bool `json:"unique"`
	// Each also indexes an array in the field, with a row for each distinct element that is null, a
	// boolean, a number or a string. A scan yields the key once for each row in its range.
	Each bool `json:"each,omitempty"`
}

// IndexInfo describes an index.
type IndexInfo struct {
	Index

	// Ready reports that the build is complete, so that the index can be read.
	Ready bool `json:"ready"`
	// Rows is the number of index rows, and Bytes their size. For an eventual table, that is an estimate
	// of their memory on this node, and both may lag briefly behind writes.
	Rows  int   `json:"rows"`
	Bytes int64 `json:"bytes"`
	// TruncatedKeys counts the keys of an eventual table that have more than MaxIndexRows distinct
	// elements, and are not found by the later ones.
	TruncatedKeys int `json:"truncated_keys,omitempty"`
}

// IndexQuery selects entries by an indexed field. They are ordered by the field's value, and then
// by key. Null comes first, then false, true, the numbers and the strings.
//
// Equal, From and To are unset if nil. Otherwise each is [Null], or anything that encoding/json
// encodes as a boolean, a number or a string. Use json.Number for a number that no Go type holds
// exactly. Reading an index fails with ErrNoIndex, ErrBadIndex or ErrIndexBuilding.
//
// A query with none of them is refused with ErrBadIndex, as is a nil pointer in Equal: a missing session ID must not find
// other users' records. To read the whole index, set From to Null.
type IndexQuery struct {
	// Field names the index.
	Field string
	// Equal selects one value. It excludes From and To.
	Equal any
	// From is the inclusive lower bound and To the exclusive upper bound, even with Query.Reverse.
	From, To any
}

// IsZero reports whether no field is set.
func (q IndexQuery) IsZero() bool { return q == IndexQuery{} }

// Null stands for JSON's null in an [IndexQuery].
type Null struct{}

// MarshalJSON implements json.Marshaler.
func (Null) MarshalJSON() ([]byte, error) { return []byte("null"), nil }

package shard

import (
	"encoding/binary"
	"fmt"

	"github.com/kvnode/kvnode/strong/internal/codec"
	"github.com/kvnode/kvnode/strong/store"
)

// format is the version of entries and rows.
const format = 1

// Where rows lie in the store. Numbers in keys take eight bytes, the highest first. Data are not
// filed under their shard, so that moving a border between shards moves nothing. Keys that begin
// with "n" are left to the node.
const (
	dataRows    = "d" // table, name: Entry
	stagedRows  = "i" // shard, the key of a row: that row of a snapshot that is arriving
	logRows     = "l" // shard, index: an entry of Raft's log
	replicaRows = "r" // shard: ballot
	stateRows   = "s" // shard, and one of the following

	changeRows  = "c" // last version: page
	discardRows = "d" // table: nothing
	metadataRow = "g" // constitution
	headRow     = "h" // head
	lockRows    = "m" // age: claim
	sessionRows = "s" // ID: session
	sizeRows    = "t" // table: Size
	expiryRows  = "x" // time, table, name: nothing
)

const (
	numberBytes = 8
	// prefixEnd is greater than whatever follows a prefix: a letter, or a number below 2^63.
	prefixEnd = "\xff"
)

func ordered[T ~uint64 | ~int64](n T) string {
	var b [numberBytes]byte
	binary.BigEndian.PutUint64(b[:], uint64(n))
	return string(b[:])
}

func numberAt(key string) uint64 {
	var b [numberBytes]byte
	copy(b[:], key)
	return binary.BigEndian.Uint64(b[:])
}

func (id ID) rows(kind string) string { return kind + ordered(id) }

// Log returns the keys between which the shard has Raft's log. That may be much, only grows at its end, and is
// soon dropped.
func (id ID) Log() (from, to string) { return id.rows(logRows), id.rows(logRows) + prefixEnd }

func clearing(prefix string) store.Op {
	return store.Op{Kind: store.Clear, Key: prefix, To: prefix + prefixEnd}
}

// readRow reads a row that has to be there.
func readRow(r store.Reader, key string, fields func(*codec.Coder)) error {
	value, err := r.Get(key)
	if err != nil {
		return err
	}
	return decodeRow(key, value, fields)
}

func decodeRow(key string, value []byte, fields func(*codec.Coder)) error {
	if err := codec.Decode(value, fields); err != nil {
		return fmt.Errorf("row %q: %w", key, err)
	}
	return nil
}

// scanRows is a scan that decodes.
func scanRows[T any](r store.Reader, from, to string, order store.Order, fields func(*T, *codec.Coder), visit func(string, T) bool) error {
	var row, zero T
	var unreadable error
	err := r.Scan(from, to, order, func(key string, value []byte) bool {
		row = zero
		unreadable = decodeRow(key, value, func(c *codec.Coder) { fields(&row, c) })
		return unreadable == nil && visit(key, row)
	})
	if err != nil {
		return err
	}
	return unreadable
}

// readRows reads all rows with a prefix.
func readRows[T any](r store.Reader, prefix string, fields func(*T, *codec.Coder)) ([]*T, error) {
	var all []*T
	err := scanRows(r, prefix, prefix+prefixEnd, store.Ascending, fields, func(_ string, row T) bool {
		all = append(all, &row)
		return true
	})
	return all, err
}

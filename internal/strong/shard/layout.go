package shard

import (
	"encoding/binary"
	"fmt"

	"github.com/kvnode/kvnode/internal/strong/internal/codec"
	"github.com/kvnode/kvnode/internal/strong/store"
)

// format is the version of the encoding of log entries and rows.
const format = 1

// The key prefixes in the store. Each comment gives the rest of the key, and then the value.
// Numbers in keys are 8 bytes, big-endian. Keys that start with "n" are reserved for the node.
const (
	dataRows    = "d" // table, name: Entry of the meta or data group
	shardRows   = "e" // shard, table, name: Entry of a shard of a sharded table
	stagedRows  = "i" // shard, key of a row: that row of an incoming snapshot
	logRows     = "l" // shard, index: Raft log entry
	replicaRows = "r" // shard: hardState
	stateRows   = "s" // shard, followed by one of the prefixes below

	changeRows  = "c" // last version: page
	discardRows = "d" // table: nothing
	metadataRow = "g" // metadata
	headRow     = "h" // head
	lockRows    = "m" // age: lockSet
	sessionRows = "s" // ID: session
	sizeRows    = "t" // table: Size
	expiryRows  = "x" // time, table, name: nothing
)

const (
	numberBytes = 8
	// prefixEnd sorts after anything that can follow a prefix: a letter, or a number below 2^63.
	prefixEnd = "\xff"
)

// ordered encodes a number so that keys sort numerically.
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

// Log returns the key range of the shard's Raft log, so that the store can treat it specially: it
// may be large, is only appended to, and is soon deleted.
func (id ID) Log() (from, to string) { return id.rows(logRows), id.rows(logRows) + prefixEnd }

// AllLogs is like Log, for the logs of all shards.
func AllLogs() (from, to string) { return logRows, logRows + prefixEnd }

// dataPrefix returns the prefix of the shard's data rows. The shards of a sharded table may store
// the same key during a handover, so each has its own.
func (id ID) dataPrefix() string {
	if id < FirstSharded {
		return dataRows
	}
	return id.rows(shardRows)
}

func clearing(prefix string) store.Op {
	return store.Op{Kind: store.Clear, Key: prefix, To: prefix + prefixEnd}
}

// readRow reads and decodes a row that must exist.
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

// scanRows scans a range and decodes each row.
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

package sharding

import (
	"encoding/base64"
	"fmt"
	"strings"

	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/strong/shard"
)

// The tables within a shard. Their numbers are stored on disk.
const (
	// system has the descriptor and the state.
	system shard.Table = 1
	// Rows has the user's keys.
	Rows shard.Table = 16
	// Receipts has the results of writes with an idempotency key. Its keys may be longer than a user's.
	Receipts = shard.FirstHidden
)

// GroupOf returns the range of a key's group.
func GroupOf(key, separator string) backend.Range {
	if before, _, ok := strings.Cut(key, separator); ok && separator != "" {
		return backend.Range{From: key[:len(before)+1], To: before + string([]byte{separator[0] + 1})}
	}
	return backend.Range{From: key, To: key + "\x00"}
}

// sortedBase64 keeps the order of what it encodes, because its alphabet is sorted.
var sortedBase64 = base64.NewEncoding("-0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ_abcdefghijklmnopqrstuvwxyz").WithPadding(base64.NoPadding) //nolint:gochecknoglobals // never modified

// ReceiptKey returns the key of a receipt of the key group that starts at group. Receipts sort like
// their groups, so that they move with them: the space is below every character of the encoding.
func ReceiptKey(group, hash string) shard.Key { return receiptsFrom(group) + " " + shard.Key(hash) }

func receiptsFrom(group string) shard.Key {
	return Receipts.Key(sortedBase64.EncodeToString([]byte(group)))
}

// spansOf returns the stored keys that belong to a range: its rows, and then its receipts.
func spansOf(r backend.Range) []shard.Span {
	rows, receipts := Rows.Span(), Receipts.Span()
	rows.From, receipts.From = Rows.Key(r.From), receiptsFrom(r.From)
	if r.To != "" {
		rows.To, receipts.To = Rows.Key(r.To), receiptsFrom(r.To)
	}
	return []shard.Span{rows, receipts}
}

// Position is a place in the order of keys: a key, or just before one.
type Position struct {
	Key string
	// IsBefore with an empty Key is the end of the table, as in the upper bound of a range.
	IsBefore bool
}

func (p Position) isIn(r backend.Range) bool {
	switch {
	case !p.IsBefore:
		return r.Has(p.Key)
	case p.Key == "":
		return r.To == ""
	}
	return r.From < p.Key && (r.To == "" || p.Key <= r.To)
}

func describeRange(r backend.Range) string {
	switch {
	case r == backend.Range{}:
		return "all keys"
	case r.From == "":
		return fmt.Sprintf("keys before %.64q", r.To)
	case r.To == "":
		return fmt.Sprintf("keys from %.64q", r.From)
	}
	return fmt.Sprintf("keys from %.64q to %.64q", r.From, r.To)
}

// FormatID returns a shard's ID as operators see it.
func FormatID(id shard.ID) string { return fmt.Sprintf("%016x", uint64(id)) }

package kv

import (
	"context"
	"iter"
)

// Scanner is a Store that reads many keys in one call. Each key is read by itself: writes meanwhile
// may be seen or not. Errors: ErrBadPattern, ErrBadToken, ErrNoTable, ErrNotReady.
type Scanner interface {
	// GetMany returns an entry for each of at most MaxBatch keys, in their order. An absent key is no
	// error: see [Entry.Exists].
	GetMany(ctx context.Context, table string, keys []string) ([]Entry, error)
	// Scan yields the entries that a query selects, in the order of their keys' bytes. An ordered_set
	// has that order; a set looks at all its keys first.
	Scan(ctx context.Context, table string, q Query) iter.Seq2[Entry, error]
	// Count says how many entries Scan would yield. It takes no After.
	Count(ctx context.Context, table string, q Query) (int, error)
	// DeleteMatching deletes the keys that a pattern selects, a batch at a time, and says how many,
	// also with an error. The pattern must have a Key or a JSONKey, and no Value.
	DeleteMatching(ctx context.Context, table string, p Pattern, opts ...WriteOption) (int, error)
}

// Query selects the entries for which all of its fields hold. The zero Query selects all.
type Query struct {
	Pattern

	// Prefix is what the keys begin with.
	Prefix string
	// From is the least key, and To the first that is too great, whichever way the keys are read.
	From, To string
	// Reverse begins with the greatest key.
	Reverse bool
	// AnyOrder lets a set yield its keys as it has them, unless Reverse is set: a page then costs no
	// look at the keys of other pages. That order is the same at all nodes.
	AnyOrder bool
	// Limit is the most entries; 0 for all.
	Limit int
	// KeysOnly leaves out everything of an entry but its Key, and Deleted.
	KeysOnly bool
	// After is the Next of a page that any node has returned for the same query.
	After string
}

// Page is some of the entries that a query selects.
type Page struct {
	Entries []Entry
	// Next is the After of the following page; empty when this is the last one.
	Next string
}

// Pattern selects entries. Key is a glob, all keys when empty ('*', '?', '[a-z]', '\' quotes).
// Value, when not empty, is a glob too, or a partial JSON value when it begins with '{' or '[': the
// string "_" in it matches anything. In a glob that is not UTF-8 each byte is a character.
type Pattern struct {
	Key   string
	Value string
	// Deleted lets Match also yield the conflicts of which the handler, or the policy, decided that
	// the key goes: an export without them would lose their versions.
	Deleted bool
	// JSONKey, when not empty, selects the keys that are JSON and match it as a partial JSON value.
	JSONKey string
}

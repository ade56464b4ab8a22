package kv

import (
	"context"
	"iter"
)

// Resumer is a Store whose watches go on where an earlier one has ended, at any node.
type Resumer interface {
	// WatchSince is Watch from the Token of a change on. It yields the newest state of each key that
	// has changed since, deletes included, then [Synced], then what changes. Where that cannot be
	// told it yields [Restarted] and all entries instead; there is never a gap. Give the pattern with
	// which the token was got. Errors: ErrBadToken, ErrBadPattern, ErrNoTable, ErrNotReady.
	WatchSince(ctx context.Context, table string, p Pattern, since string) (iter.Seq2[Change, error], error)
}

// What WatchSince takes in place of a token.
const (
	// SinceNow yields what changes from now on.
	SinceNow = "now"
	// SinceStart yields all entries first.
	SinceStart = "start"
)

// Change is one step of a watched key: its newest state, not every state in between.
type Change struct {
	Table string
	Entry Entry
	// Deleted says that the key is absent now.
	Deleted bool
	// Token lets WatchSince go on after this change.
	Token string
	// Mark, unless it is empty, says that this is about the watch and has no Entry. Only WatchSince
	// yields marks.
	Mark WatchMark
}

// WatchMark is what a watch says of itself.
type WatchMark string

// The marks of a watch.
const (
	// Restarted: all entries follow. A key that has not come by the next Synced is absent.
	Restarted WatchMark = "reset"
	// Synced: the watch has caught up with the moment at which it began. It comes once.
	Synced WatchMark = "synced"
	// Progressed: nothing that the pattern selects has changed, and here is a newer token.
	Progressed WatchMark = "progress"
)

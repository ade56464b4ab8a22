package kv

import (
	"context"
	"time"
)

// MaxEditFeedWait bounds EditFeedQuery.Wait.
const MaxEditFeedWait = 2 * time.Minute

// EditFeed is a Store that delivers the edits of tables with the option History, for a back end that acts on each.
type EditFeed interface {
	// Edits returns the next page of a table's edits. Each edit that the node's history gets is delivered at least once, in
	// no promised order, and is identified by its key and ID. Save the page's Next after acting on its edits. Any node accepts
	// it, but another one may repeat edits.
	//
	// An edit may have lost a merge, so it is a reason to read its key. Expiries and erasures are not delivered, and
	// nor are the edits of the values that they have removed.
	//
	// Errors: ErrUnsupported for a table without a history, and ErrBadToken for a cursor that is damaged or of another table.
	Edits(ctx context.Context, table string, q EditFeedQuery) (EditFeedPage, error)
}

// EditFeedQuery selects a page of a table's edits.
type EditFeedQuery struct {
	// After is Next of the previous page. Empty starts at the oldest edit, and "now" skips all edits so far.
	After string
	// Wait is how long to wait for an edit if there is none. With "now" as After, the call returns at once.
	Wait time.Duration
	// Limit is at most MaxHistoryLimit. Zero means DefaultHistoryLimit. A page also ends once it has 2 MiB of values.
	Limit int
}

// EditFeedPage is a part of a table's edits.
type EditFeedPage struct {
	Edits []FeedEdit
	// Next is the cursor of the next page. It is never empty.
	Next string
	// More says that the node has further edits already. It can be set on an empty page.
	More bool
	// Gap says that edits may have been missed, so the consumer should go through the table's keys. The table has been
	// restored or created again, the cursor is older than the history, or a full history has dropped unread edits.
	Gap bool
}

// FeedEdit is an edit in an [EditFeedPage].
type FeedEdit struct {
	Revision

	Key string
	// Ahead says that the edit has not reached the node's table within five seconds, so a read there may lack it.
	Ahead bool
}

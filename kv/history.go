package kv

import (
	"context"
	"time"
)

// The number of items on a page of a history or of the trash.
const (
	DefaultHistoryLimit = 100
	MaxHistoryLimit     = 1000
)

// HistoryStore is a Store that keeps the edits of tables with the option History. For any other table its methods
// return ErrUnsupported. They ask all connected members.
//
// An edit's ID may be shortened to an unambiguous prefix of at least four digits. An edit that is not kept is ErrNotFound.
type HistoryStore interface {
	// History lists the edits of a key, newest first.
	History(ctx context.Context, table, key string, q HistoryQuery) (HistoryPage, error)
	// Revision returns one edit with its values.
	Revision(ctx context.Context, table, key, id string) (Revision, error)
	// Undo takes one edit back, and keeps the later ones. It returns ErrConflict, and writes nothing, if that would discard a
	// later edit or change nothing, or if the edit is already undone. So it is safe to repeat.
	// To redo, undo the undo.
	Undo(ctx context.Context, table, key, id string) (Undone, error)
	// Trash lists the deleted keys in order, each with the delete to undo.
	Trash(ctx context.Context, table string, q TrashQuery) (TrashPage, error)
}

// BulkUndoer is a HistoryStore that can take back many edits at once.
type BulkUndoer interface {
	// UndoAll takes back the selected edits, with one write for each key. Everyone else's edits stay, and win where they
	// overlap. A call handles only some keys, so repeat it until Next is empty. It is safe to repeat, also after an error.
	UndoAll(ctx context.Context, table string, q UndoQuery) (UndoPage, error)
}

// VersionStore is a HistoryStore that can compute what a key was.
type VersionStore interface {
	// Version returns the key's value with an edit and all that History lists below it, or nil if the key was absent then. For
	// the newest edit, that is the current value. It returns ErrConflict if the history lacks an edit that this takes.
	Version(ctx context.Context, table, key string, q VersionQuery) ([]byte, error)
	// GoBack saves that value as a new edit, or deletes the key, and reports whether that has changed anything. Edits that
	// arrive later are merged with it, and their overlaps are reported, as for any save. It returns ErrNotReady
	// unless a majority of the members is connected.
	GoBack(ctx context.Context, table, key string, q VersionQuery) (changed bool, _ error)
}

// VersionQuery selects a version.
type VersionQuery struct {
	// ID is that of an edit.
	ID string
	// Before leaves that edit out.
	Before bool
	// AsOf, if set, is that of the first page that a person has chosen the edit from. The edits that have arrived since then
	// stay. If one of them overlaps with going back, the error is ErrConflict.
	AsOf string
}

// EditRestorer is a Store that can restore an edit that has lost against a removal, or against another edit.
type EditRestorer interface {
	// RestoreEdit makes the loser's change of a report again, and reports whether the key has changed. What was removed returns
	// with all edits that the table's history has of it, or else as the loser had it. It is safe to repeat. It returns
	// ErrConflict if that would replace a later change, might count the edit twice, or might change another element.
	// Like GoBack, it needs a majority of the members.
	RestoreEdit(ctx context.Context, report OverlapReport) (changed bool, _ error)
}

// UndoQuery selects either the edits of User, or one Group.
type UndoQuery struct {
	// User selects that user's edits of the keys with Prefix. Since is required, and applies to when a node has accepted
	// an edit, because a device may claim any time.
	User, Prefix string
	Since        time.Time
	// Group is the ID of an edit of Key. It selects that, and the earlier edits that HistoryQuery.Group joins with it.
	Key, Group string
	// Preview writes nothing. It does not apply the schema, the table's check or quotas.
	Preview bool
	// After is Next of the previous page.
	After string
}

// UndoPage is the result of UndoAll. It leaves out the keys in which nothing is left to undo, and so may be empty although
// Next is not. Next and Missing are as in HistoryPage.
type UndoPage struct {
	Keys    []UndoneKey
	Next    string
	Missing []string
}

// UndoneKey says what UndoAll has done to a key, or would do.
type UndoneKey struct {
	Key string `json:"-"`
	// Edits is the number of selected edits that the history has.
	Edits int `json:"edits"`
	// Error says why the key stays as it is. The fields below are then empty.
	Error string `json:"error,omitempty"`
	// ID, Kind and Places describe the new edit, as in Edit. To redo, undo it. A preview has no ID.
	ID     string   `json:"id,omitempty"`
	Kind   EditKind `json:"kind,omitempty"`
	Places []string `json:"places,omitempty"`
	// Unchanged says that the value stays as it is. The new edit then only records that the selected ones are undone.
	Unchanged bool `json:"unchanged,omitempty"`
	// Overlaps has up to 16 places that do not go back, because others have changed them too. "" is the whole value.
	Overlaps []string `json:"overlaps,omitempty"`
}

// EditKind says what an edit has done to its key.
type EditKind string

// The kinds of edit.
const (
	EditCreate EditKind = "create"
	EditChange EditKind = "edit"
	EditDelete EditKind = "delete"
)

// Edit describes one write of a client.
type Edit struct {
	ID string `json:"id"`
	// User is empty if the node has no users. Device is set if a device has pushed the write.
	User   string `json:"user,omitempty"`
	Device string `json:"device,omitempty"`
	// Time is when the edit was made. At a device, that may be long before it was delivered.
	Time time.Time `json:"time"`
	Kind EditKind  `json:"kind"`
	// Places has JSON Pointers to the first 16 changes of an EditChange. It is empty if the values are not JSON.
	Places []string `json:"places"`
	// Undoes is the ID of the edit that this one takes back, and UndoneBy that of the edit that takes this one back.
	Undoes   string `json:"undoes,omitempty"`
	UndoneBy string `json:"undone_by,omitempty"`
	// Group is set if the edit is the newest of several that HistoryQuery.Group has joined. Places is then that of all.
	Group *EditGroup `json:"group,omitempty"`
}

// EditGroup describes one person's stretch of edits.
type EditGroup struct {
	Count int `json:"count"`
	// FirstID and FirstTime are those of the oldest edit.
	FirstID   string    `json:"first_id"`
	FirstTime time.Time `json:"first_time"`
	// After, as HistoryQuery.After, lists the edits of the group that are older than its newest.
	After string `json:"after"`
	// Interleaved says that others have edited in between. The difference from the first edit's base to the newest edit's
	// value then includes their changes, unlike Changes.
	Interleaved bool `json:"interleaved,omitempty"`
	// Changes has the first 100 changes that the group's edits have made, if HistoryQuery.Changes asks for them.
	Changes []PlaceChange `json:"changes,omitempty"`
}

// PlaceChange is a change that is shortened for people. Its form may change.
type PlaceChange struct {
	// Place is a JSON Pointer, the number of a line, or empty for the whole value.
	Place string `json:"place"`
	// Before is empty for an addition, and After for a removal.
	Before string `json:"before,omitempty"`
	After  string `json:"after,omitempty"`
}

// HistoryQuery selects a page of a key's history.
type HistoryQuery struct {
	// After is Next of the previous page, from any node.
	After string
	// Limit is at most MaxHistoryLimit. Zero means DefaultHistoryLimit.
	Limit int
	// Group lists the edits of one user and device as one item, if they are at most ten minutes apart, or one minute if others
	// have edited in between. Creations, deletes, undos and edits that were undone singly are always listed singly.
	Group bool
	// Changes fills in EditGroup.Changes, for which the node reads all edits of the groups.
	Changes bool
}

// HistoryPage is a part of a key's history.
type HistoryPage struct {
	Edits []Edit `json:"edits"`
	// Next is empty on the last page.
	Next string `json:"next"`
	// Missing names the members that have not answered. They may have further edits.
	Missing []string `json:"missing"`
	// AsOf says when the page was read; see VersionQuery.
	AsOf string `json:"as_of"`
}

// Revision is an edit with what its author saw and saved, without any concurrent edits. To go back to it, see [VersionStore].
type Revision struct {
	Edit

	// Base is nil for a creation, and if no node knew it. Value is nil for a delete.
	Base, Value []byte
}

// Undone is the result of an undo.
type Undone struct {
	// ID is that of the new edit.
	ID string `json:"id"`
	// Acked is the number of nodes that are known to have it.
	Acked int `json:"acked"`
}

// TrashQuery selects a page of the deleted keys that have a prefix. After and Limit are as in HistoryQuery.
type TrashQuery struct {
	Prefix, After string
	Limit         int
}

// TrashPage is a part of the trash. Next and Missing are as in HistoryPage.
type TrashPage struct {
	Keys    []DeletedKey
	Next    string
	Missing []string
}

// DeletedKey is an absent key, with the delete whose base is its last value.
type DeletedKey struct {
	Edit

	Key string
}

// HistoryInfo describes what one node keeps of a table's history.
type HistoryInfo struct {
	Bytes int64 `json:"bytes"`
	Edits int64 `json:"edits"`
	// Oldest is when the oldest edit was accepted, or zero if there is none.
	Oldest time.Time `json:"oldest,omitzero"`
}

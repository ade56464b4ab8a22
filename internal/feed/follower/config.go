package follower

import (
	"errors"
	"time"

	"github.com/kvnode/kvnode/internal/feed"
	"github.com/kvnode/kvnode/internal/reword"
	"github.com/kvnode/kvnode/kv"
)

// Errors that only a replica returns.
var (
	// ErrStale wraps kv.ErrNotReady.
	ErrStale    = reword.As("the copy is too stale", kv.ErrNotReady)
	ErrTooLarge = errors.New("the table does not fit into the replica's memory")
)

// Config configures a Machine. The caller validates it.
type Config struct {
	// Name is the replica's label.
	Name string
	// Started is the wall-clock time at which the machine's clock reads 0.
	Started time.Time
	// Cores are addresses from which the other cores are learned.
	Cores []string
	// Tables is the initial selection.
	Tables feed.Selection
	// MaxBytes limits the estimated memory of all copies and drafts.
	MaxBytes int64
	// MaxStaleness is the staleness beyond which a copy is not read. Zero means no limit.
	MaxStaleness time.Duration
	// ReadLocal gives every read kv.CallOptions.Local.
	ReadLocal bool
}

// EventKind says what has happened.
type EventKind string

// The kinds of event, which package readreplica documents.
const (
	Connected    EventKind = "connected"
	FullCopy     EventKind = "full_copy"
	Started      EventKind = "started"
	TooLarge     EventKind = "too_large"
	Disconnected EventKind = "disconnected"
	Stopped      EventKind = "stopped"
)

// Event is something that the replica's owner may want to know. Fields that do not apply are zero.
type Event struct {
	Kind        EventKind
	Core, Table string
	Err         error
}

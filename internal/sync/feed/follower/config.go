package follower

import (
	"strings"
	"time"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/model/tablerules"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/kv"
)

// ErrTooLarge refuses a read of a table that exceeds Config.MaxBytes.
var ErrTooLarge = reword.As("the table does not fit into the replica's memory", kv.ErrNotReady)

const (
	// DefaultMaxBytes is the usual Config.MaxBytes.
	DefaultMaxBytes = 1 << 30
	// MinMaxStaleness is the smallest Config.MaxStaleness that normal operation does not exceed.
	MinMaxStaleness = 2 * syncInterval
)

// Config configures a Machine. The caller validates it.
type Config struct {
	// Name is the replica's label.
	Name string
	// Started is the wall-clock time at which the machine's clock reads 0.
	Started time.Time
	// Cores are addresses from which the other cores are learned.
	Cores []string
	// NeedsTLS turns the learned addresses into https URLs, so that they cannot expose a login.
	NeedsTLS bool
	// Dial maps the host:port that a core advertises to the one to use instead.
	Dial map[string]string
	// Tables is the initial selection.
	Tables feed.Selection
	// MaxBytes limits the estimated memory of all copies and drafts.
	MaxBytes int64
	// MaxStaleness is the staleness beyond which a copy is not read. Zero means no limit.
	MaxStaleness time.Duration
	// ReadLocal gives every read kv.CallOptions.Local.
	ReadLocal bool
	// Device is nil for a replica without a data directory.
	Device *DeviceConfig
}

// IsPattern reports whether a name or pattern is valid, and has only characters that can match the
// name of a table.
func IsPattern(pattern string) bool {
	sample := strings.Map(func(c rune) rune {
		if strings.ContainsRune(`*?[]^\`, c) {
			return 'a'
		}
		return c
	}, pattern)
	return tablerules.IsName(sample) && feed.Selection{pattern}.Validate() == nil
}

// EventKind says what has happened.
type EventKind string

// The kinds of event, which package readreplica documents.
const (
	Connected    EventKind = "connected"
	FullCopy     EventKind = "full_copy"
	Started      EventKind = "started"
	TooLarge     EventKind = "too_large"
	NoCopy       EventKind = "no_copy"
	RepairFailed EventKind = "repair_failed"
	Moving       EventKind = "moving"
	Disconnected EventKind = "disconnected"
	Stopped      EventKind = "stopped"
	// StorageFailed means that a device cannot load or store its copy.
	StorageFailed EventKind = "storage_failed"
)

// Event is something that the replica's owner may want to know. Fields that do not apply are zero.
type Event struct {
	Kind        EventKind
	Core, Table string
	Err         error
}

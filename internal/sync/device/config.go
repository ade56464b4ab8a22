package device

import (
	"github.com/kvnode/kvnode/internal/sync/device/login"
	"github.com/kvnode/kvnode/internal/sync/device/queue"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/internal/sync/feed/follower"
	"github.com/kvnode/kvnode/kv"
)

// Config configures a device. The caller opens the stores, and closes them after the device.
type Config struct {
	Queue QueueStore
	Copy  follower.Storage
	// Prefixes is as in follower.DeviceConfig.
	Prefixes []string
	// Logins, if not nil, keeps a queue for each user, and Login is the device's login at its start.
	Logins LoginStore
	Login  login.Login
	// Issuer must be the same at each start with these stores. Without one, the device cannot tell its own
	// entries from those of other devices, and applies no retry of a save.
	Issuer queue.Issuer
	// MaxPendingBytes is the size of the queue beyond which writes are refused. Zero means
	// queue.DefaultMaxBytes.
	MaxPendingBytes int64
	// Merge, if not nil, runs a table's handler, so that the device can show the merge of a save or a blocked write. It
	// reports false if it lacks the handler, or if that gives no value. The device makes one call at a time.
	Merge func(table feed.Access, key string, sides queue.Sides) (_ queue.Merged, isMerged bool)
	// Modules, if not nil, gets the handlers that the device downloads for Merge.
	Modules ModuleStore
	// NeedsModule reports whether the device should download a table's handler. It is required with Modules.
	NeedsModule func(table feed.Access) bool
	// OnNoModule, if not nil, is called after the first failed download of a table's handler.
	OnNoModule func(table feed.Table, cause error)
	// OnBlocked, if not nil, is called once when a write becomes blocked. It must not block.
	OnBlocked func(kv.PendingWrite)
	// OnRefused, if not nil, is called once in each outage that needs a person. It must not block.
	OnRefused func(cause error)
}

// QueueStore keeps the records of the queue. The device makes one call at a time.
type QueueStore interface {
	// Load returns all records, in any order. It is called at the start, and after a failed commit
	// until it succeeds. What it returns must be synced to disk.
	Load() ([]queue.Record, error)
	// Commit stores the records in order and atomically, and returns once they are synced to disk. A nil
	// value deletes. If it fails, they may or may not be stored.
	Commit(records []queue.Record) error
	// CheckRoom returns kv.ErrOverloaded if the disk has no room for further writes, or kv.ErrNotReady if the
	// store's files are gone. Commits must still work then, so that the queue can drain.
	CheckRoom() error
}

// LoginStore keeps the table of a device's users. The device makes one call at a time.
type LoginStore interface {
	// LoadLogins returns the stored table, or login.Initial.
	LoadLogins() (login.Table, error)
	// SaveLogins stores a table durably, and deletes the queues that it no longer names. If it fails, the
	// previous table applies to all later commits.
	SaveLogins(login.Table) error
	// LoadQueue is QueueStore.Load for any user's queue.
	LoadQueue(id uint64) ([]queue.Record, error)
	// Use makes Config.Queue and Config.Copy those of a user. With nil both are empty, and refuse commits.
	// Another user's copy loads as empty, and is deleted by the first commit.
	Use(*login.Entry)
}

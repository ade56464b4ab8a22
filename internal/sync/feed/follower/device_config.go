package follower

import (
	"context"

	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/kv"
)

// DeviceConfig makes a replica a device. The follower calls its functions with its lock held, so they
// must neither block nor call the follower. Any may be nil.
type DeviceConfig struct {
	// Storage keeps the copy. If it cannot be loaded it is emptied, and the copy is fetched again.
	Storage Storage
	// Prefixes are followed besides those of Follower.Follow. With nil, all keys are. The caller validates them.
	Prefixes []string
	// ContextSuffix returns what is added to the contexts that readers get from the copy of a table that can be
	// written offline. Readers call it too, without the lock.
	ContextSuffix func(tableID uint64) string
	// Report returns the device's ID, or "" if it has none, and the state of its queue, for each sync.
	Report func() (id string, pending kv.PendingSummary)
	// WhyNoCopy explains to a reader why the device has not got its first copy, or returns "". It is called without
	// the lock.
	WhyNoCopy func() string
	// BeforeFeed is called before the first frame of each feed is applied. It is called without the lock, and may block.
	BeforeFeed func(context.Context)
	// OnPublish is called with each new snapshot, once Follower.Snapshot returns it. changes says what it
	// may show differently from the one before, ordered by table.
	OnPublish func(s *Snapshot, changes []Change)
}

// Change names the keys of a table whose shown entries may have changed.
type Change struct {
	Table string
	// Keys is sorted. It is nil if IsReplaced is set.
	Keys []string
	// IsReplaced says that any key may have changed, or that the copy has appeared or is gone.
	IsReplaced bool
}

// Pending is what a device shows for a key in place of its copy: the key's latest pending write.
type Pending struct {
	Table, Key string
	// Entry is what reads return, with Pending set. If Deleted is set, the key reads as absent. Only Value,
	// Deleted, Context, Expires, TTL, Persistent and the first of Siblings, which is optional, are used. The TTL
	// does not run, because it starts at the core. A nil Entry shows the copy again.
	Entry *kv.Entry
	// Delivery is set if the write is delivered, and stored as such. The follower then asks the cores about
	// it. Once the stored copy has it, the copy is shown again and Snapshot.Confirmed lists it. If another
	// Pending of the key comes first, the delivery may never be confirmed.
	Delivery *push.Delivery
	// Earlier is the delivered write that an undelivered one follows, or nil. The follower asks about it too, and
	// meanwhile shows it to a scan with kv.Query.WithoutPending.
	Earlier *Pending
}

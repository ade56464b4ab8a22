package kvnode

import (
	"context"

	"github.com/kvnode/kvnode/internal/sync/device"
	"github.com/kvnode/kvnode/internal/sync/feed/follower"
)

// ErrNotFollowed refuses a read or a write outside ReplicaConfig.Prefixes and those of [Replica.Follow]. It wraps
// kv.ErrUnsupported.
var ErrNotFollowed = follower.ErrNotFollowed

// Follow makes a device copy a prefix besides those of ReplicaConfig.Prefixes, also after a restart, and waits until it
// has done so. If ctx is done first it returns ErrNotReady, and the prefix stays followed.
func (r *Replica) Follow(ctx context.Context, prefix string) error {
	if device.Of(r.Replica) == nil {
		return device.ErrNoDevice
	}
	return follower.Of(r.Replica).Follow(ctx, prefix)
}

// Unfollow undoes [Replica.Follow]. Reads of the prefix fail from now on, and its keys leave the copy once the device
// is connected. Its pending writes are still delivered.
func (r *Replica) Unfollow(_ context.Context, prefix string) error {
	if device.Of(r.Replica) == nil {
		return device.ErrNoDevice
	}
	return follower.Of(r.Replica).Unfollow(prefix)
}

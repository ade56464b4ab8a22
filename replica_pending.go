package kvnode

import (
	"context"

	"github.com/kvnode/kvnode/internal/sync/device"
	"github.com/kvnode/kvnode/kv"
)

var _ kv.Device = (*Replica)(nil)

// Pending lists the writes that the cluster does not have yet, oldest first; see [kv.Device]. Like the
// other methods of that interface, it fails with kv.ErrUnsupported without ReplicaConfig.DataDir.
func (r *Replica) Pending(ctx context.Context) ([]kv.PendingWrite, error) {
	if d := device.Of(r.Replica); d != nil {
		return d.Pending(ctx)
	}
	return nil, device.ErrNoDevice
}

// AwaitPending waits until the earlier writes are delivered and the copy is current; see [kv.Device].
// If ctx is done first, it returns ErrNotReady with the reason.
func (r *Replica) AwaitPending(ctx context.Context) error {
	if d := device.Of(r.Replica); d != nil {
		return d.AwaitPending(ctx)
	}
	return device.ErrNoDevice
}

// DiscardPending removes pending writes, and returns their number; see [kv.Device].
func (r *Replica) DiscardPending(ctx context.Context, which kv.PendingKeys) (int, error) {
	if d := device.Of(r.Replica); d != nil {
		return d.DiscardPending(ctx, which)
	}
	return 0, device.ErrNoDevice
}

// RetryPending sends diverged writes as new writes, and returns their number; see [kv.Device].
func (r *Replica) RetryPending(ctx context.Context, which kv.PendingKeys) (int, error) {
	if d := device.Of(r.Replica); d != nil {
		return d.RetryPending(ctx, which)
	}
	return 0, device.ErrNoDevice
}

// RecoverLost sends the entries that Pending lists as lost, and returns their number.
func (r *Replica) RecoverLost(ctx context.Context, which kv.PendingKeys) (int, error) {
	if d := device.Of(r.Replica); d != nil {
		return d.RecoverLost(ctx, which)
	}
	return 0, device.ErrNoDevice
}

// DiscardLost drops the entries that Pending lists as lost, and returns their number.
func (r *Replica) DiscardLost(ctx context.Context, which kv.PendingKeys) (int, error) {
	if d := device.Of(r.Replica); d != nil {
		return d.DiscardLost(ctx, which)
	}
	return 0, device.ErrNoDevice
}

// Move gives a value another key at a device, also without a network. The cluster deletes the old key only once it
// has the new one. Errors: ErrNotFound, and ErrConflict if the new key exists or the old one is unresolved.
func (r *Replica) Move(ctx context.Context, table, from, to string) error {
	if d := device.Of(r.Replica); d != nil {
		return d.Move(ctx, table, from, to)
	}
	return device.ErrNoDevice
}

// ReleaseHidden makes the device show and deliver, under its present login, the writes that it hides for a user,
// and returns their number; see [kv.HiddenWrites]. It fails with ErrConflict while the device has pending writes
// of its own.
func (r *Replica) ReleaseHidden(_ context.Context, user string) (int, error) {
	if d := device.Of(r.Replica); d != nil {
		return d.ReleaseHidden(user)
	}
	return 0, device.ErrNoDevice
}

// DiscardHidden deletes the writes that the device hides for a user, and returns their number.
func (r *Replica) DiscardHidden(_ context.Context, user string) (int, error) {
	if d := device.Of(r.Replica); d != nil {
		return d.DiscardHidden(user)
	}
	return 0, device.ErrNoDevice
}

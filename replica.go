package kvnode

import (
	"cmp"
	"context"

	"github.com/kvnode/kvnode/internal/model/recentsaves"
	"github.com/kvnode/kvnode/internal/node/replica"
	"github.com/kvnode/kvnode/readreplica"
)

// Replica is a read replica with an HTTP API, metrics and local tables. A program that needs none of
// these can use package readreplica instead, which links much less code. All methods are safe for
// concurrent use.
type Replica struct {
	*readreplica.Replica

	cfg     ReplicaConfig // as given to OpenReplica, with its defaults
	process any           // see processOf
	saves   *recentsaves.List
}

// OpenReplica starts a read replica and returns as soon as it listens. It connects in the background,
// and keeps trying if no node answers; see AwaitReady. ctx applies only to the start.
//
// With ReplicaConfig.DataDir it first loads the directory, and may fail with ErrDataDir or ErrStore.
func OpenReplica(ctx context.Context, cfg ReplicaConfig) (*Replica, error) {
	if err := cmp.Or(cfg.Validate(), ctx.Err()); err != nil {
		return nil, err
	}
	r := &Replica{cfg: cfg.withDefaults(), saves: &recentsaves.List{}}
	r.process = replica.New(processConfig(r))
	if err := processOf(r).Start(ctx, func(opened *readreplica.Replica) { r.Replica = opened }); err != nil {
		return nil, err
	}
	return r, nil
}

// HTTPAddr returns the address on which the HTTP API listens, or "" if there is none.
//
//go:noinline
func (r *Replica) HTTPAddr() string { return processOf(r).HTTPAddr() }

// Status describes the replica; see [readreplica.Replica.Status].
func (r *Replica) Status(ctx context.Context) (Status, error) { return processOf(r).Status(ctx) }

// Reload reads the replica's users and certificates again, and takes FollowUser, FollowPassword, FollowToken
// and FollowTokenFunc from cfg. The copy is kept, unless a device gets another user's login; see [kv.HiddenWrites].
// Its results are those of [Node.Reload].
func (r *Replica) Reload(_ context.Context, cfg ReplicaConfig) (needRestart []string, err error) {
	// The new login must also be safe with the address and the users that stay in effect.
	effective := r.cfg
	effective.FollowUser, effective.FollowPassword, effective.FollowToken = cfg.FollowUser, cfg.FollowPassword, cfg.FollowToken
	effective.FollowTokenFunc = cfg.FollowTokenFunc
	if err := cmp.Or(cfg.Validate(), effective.Validate()); err != nil {
		return nil, err
	}
	return r.cfg.changesNeedingRestart(cfg.withDefaults()), processOf(r).Reload(effective.client())
}

// Wait blocks until the replica has stopped. It returns nil after Close, or else the error of the HTTP
// server.
//
//go:noinline
func (r *Replica) Wait() error { return processOf(r).Wait() }

// Drain makes /readyz fail from now on, like [Node.Drain].
func (r *Replica) Drain() { processOf(r).Drain() }

// Close stops the replica gracefully. It returns when that is complete or ctx is done.
func (r *Replica) Close(ctx context.Context) error { return processOf(r).Close(ctx) }

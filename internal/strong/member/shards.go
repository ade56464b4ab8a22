package member

// The host of sharded tables.
//
// Shards run in a second strong.Node, with its own store and its own port. They cannot share the store
// of the main shard, because a recovery sets that aside on all nodes but one, which would discard most
// of them. A member runs the host while its replica of the main shard is current and says that the
// cluster has had a sharded table. That replica also tells it which disks a recovery has excluded.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"path/filepath"
	"time"

	"github.com/kvnode/kvnode/internal/base/disk"
	"github.com/kvnode/kvnode/internal/base/format/dirlayout"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/base/sharddelay"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/internal/multiraft"
	"github.com/kvnode/kvnode/internal/strong/internal/sharding"
	"github.com/kvnode/kvnode/internal/strong/seats"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/kv"
)

const (
	// These apply to each shard. The Raft log exceeds the change log; see shard.Tuning.
	shardChangeLogBytes, shardLogBytes, shardChunkBytes = 16 << 20, 20 << 20, 128 << 10
	// drainInterval is how long Leave waits for at least one more copy to have moved away.
	drainInterval = 2 * time.Minute
)

// ShardStats counts shards as one node sees them. It is for internal use.
type ShardStats = sharding.Stats

// shardHost is an open store of shards with its node.
type shardHost struct {
	cluster *sharding.Cluster

	node      *strong.Node
	disk      strong.Disk
	closeDisk func() error
}

// shardRunner is the background task that opens, steps and closes a member's host.
type shardRunner struct {
	member *Member
	// retryAt is when the store may be opened again after a failure.
	retryAt time.Time
	// checkedAt is when the shards' availability was last checked, and numFailed counts the failed checks in a row.
	checkedAt time.Time
	numFailed int
}

func (r *shardRunner) run(ctx context.Context) {
	defer r.close()
	r.step(ctx)
	repeat(ctx, r.step)
}

func (r *shardRunner) step(ctx context.Context) {
	m := r.member
	status, err := m.status(ctx)
	switch host := m.shards.Load(); {
	case err != nil || status.Err != nil || time.Now().Before(r.retryAt):
	case status.Standing != strong.Current:
		r.close()
	case host == nil:
		r.handle(ctx, r.open(ctx, m.environment(status)))
	default:
		r.logAvailability(host)
		r.handle(ctx, host.step(ctx, m.environment(status)))
	}
}

// logAvailability warns once when shards stay unavailable for longer than an election takes.
func (r *shardRunner) logAvailability(h *shardHost) {
	const interval, checksBeforeWarning = 2 * time.Second, 3
	if time.Since(r.checkedAt) < interval {
		return
	}
	r.checkedAt = time.Now()
	if problems := h.cluster.Health().Unavailable; len(problems) > 0 {
		if r.numFailed++; r.numFailed == checksBeforeWarning {
			r.member.cfg.Logger.Warn("shards are unavailable", "count", len(problems), "first", problems[0])
		}
		return
	}
	if r.numFailed >= checksBeforeWarning {
		r.member.cfg.Logger.Info("all shards are available again")
	}
	r.numFailed = 0
}

// step returns an error only if the host cannot continue.
func (h *shardHost) step(ctx context.Context, env sharding.Environment) error {
	if d, ok := h.disk.(measuredDisk); ok {
		env.FreeBytes = max(d.FreeBytes(), 1) // 0 would mean unknown
	}
	err := h.cluster.Step(ctx, env)
	if err == nil || errors.Is(err, sharding.ErrLostDisk) {
		return err
	}
	status, _ := h.node.Status(ctx) // it fails only when the member stops
	return status.Err
}

// handle closes a host that has failed, and sets its store aside if that must not be used any more.
func (r *shardRunner) handle(ctx context.Context, err error) {
	m := r.member
	if err == nil || ctx.Err() != nil {
		return
	}
	r.close()
	if errors.Is(err, sharding.ErrLostDisk) || errors.Is(err, strong.ErrCopiedDisk) || errors.Is(err, multiraft.ErrOtherOrigin) {
		var aside string
		if aside, err = moveAside(m.shardsDir()); err == nil {
			m.cfg.Logger.Warn("sharded tables are rejoining with an empty store", "put_aside", aside,
				"cause", "the store is an old copy, belongs to other voters, or was named as lost in a recovery")
			return
		}
	}
	err = fmt.Errorf("the store of shards has stopped, and is retried every few seconds: %w", err)
	if r.retryAt = time.Now().Add(reopenPause); m.shardsFailure.Swap(&err) == nil {
		m.cfg.Alarm(err)
	}
}

// open starts the host if the cluster needs it.
func (r *shardRunner) open(ctx context.Context, env sharding.Environment) error {
	m := r.member
	multi := m.hostConfig(ctx)
	if multi == nil {
		return nil
	}
	h, err := m.startHost(multi)
	if err != nil {
		return err
	}
	h.cluster, err = m.AttachShards(ctx, sharding.Config{
		Node: shardGate{h.node, m}, Scheduler: strong.GoScheduler{}, Random: rand.Uint64, Delays: cmp.Or(m.cfg.ShardDelays, sharddelay.Default()),
		Rules: shard.Rules{ChangeLogBytes: shardChangeLogBytes}, IsVolatile: m.cfg.Dir == "", Report: m.reportShard,
		ReserveBytes: disk.DefaultReserve,
	}, env)
	if err != nil {
		return errors.Join(err, closeNode(h.node, h.closeDisk, func() {}))
	}
	m.shards.Store(h)
	m.shardsFailure.Store(nil)
	return nil
}

// hostConfig returns nil unless the local replica says that the cluster has had a sharded table.
func (m *Member) hostConfig(ctx context.Context) *multiraft.Config {
	view, _, err := strong.Client{Node: m.node, Shard: strong.Data}.View(ctx, strong.Read{Local: true})
	if err != nil {
		return nil
	}
	defer view.Close()
	if multi, err := sharding.HostConfig(view); err == nil {
		return multi
	}
	return nil
}

func (m *Member) startHost(multi *multiraft.Config) (*shardHost, error) {
	from, to := shard.AllLogs()
	backing, closeDisk, err := openStore(m.cfg, m.shardsDir(), from, to)
	if err != nil {
		return nil, err
	}
	cfg := strong.Config{Name: m.cfg.Name, Multi: multi, Tuning: shard.Tuning{LogBytes: shardLogBytes, ChunkBytes: shardChunkBytes}}
	cfg.Memory, cfg.Throttle, cfg.Uptime = m.cfg.Memory, throttleOf(backing), new(machineUptime)
	cfg.RoundTrip = new(m.roundTrip)
	node, err := strong.Start(cfg, waitingDisk{backing, &m.network.space, m.cfg.Alarm}, &m.network.shards, m.reportHost)
	if err != nil {
		return nil, errors.Join(err, closeDisk())
	}
	return &shardHost{node: node, disk: backing, closeDisk: closeDisk}, nil
}

func (r *shardRunner) close() {
	if h := r.member.shards.Swap(nil); h != nil {
		r.member.DetachShards()
		r.member.logFailure("close the store of shards", closeNode(h.node, h.closeDisk, h.cluster.Close))
	}
}

func (m *Member) shardsDir() string {
	if m.cfg.Dir == "" {
		return ""
	}
	return filepath.Join(filepath.Dir(m.cfg.Dir), dirlayout.Shards)
}

func (m *Member) environment(status strong.Status) sharding.Environment {
	data := status.Shards[strong.Data]
	env := sharding.Environment{LeadsMain: m.mayPlan() && data.Leads(), Sites: m.topology().sites}
	for _, h := range m.network.present() {
		env.Peers = append(env.Peers, h.Node)
	}
	for _, member := range data.Roster.Members {
		if member.ID == data.Reign.Leader {
			env.MainLeader = member.Node
		}
		if data.Roster.Votes(member.ID) {
			env.Voters = append(env.Voters, member.Node)
		}
	}
	if full := m.network.space.full.Load(); full != nil {
		env.Full = *full
	}
	return env
}

// reportHost is like report. A node has many shards, so their routine events are not worth a line each.
func (m *Member) reportHost(e shard.Event) {
	m.countElection(e)
	switch {
	case e.Kind == strong.Failed: // the runner reports it
	case e.Kind == shard.Diverged || e.Kind == shard.Forked:
		m.cfg.Alarm(errors.Join(fmt.Errorf("shard %s: %s", sharding.FormatID(e.Shard), e.Kind), e.Err))
	case e.Err != nil || e.Kind == strong.Stalled:
		m.report(e)
	default:
		m.cfg.Logger.Debug("sharded tables", "event", string(e.Kind), "shard_id", sharding.FormatID(e.Shard))
	}
}

func (m *Member) reportShard(e sharding.Event) {
	level := slog.LevelInfo
	switch e.Kind {
	case sharding.Retried:
		level = slog.LevelDebug
	case sharding.Withdrawn, sharding.Recovered:
		level = slog.LevelWarn
	case sharding.Split, sharding.Merged, sharding.Moving:
		if m.cfg.ShardEvent != nil {
			m.cfg.ShardEvent(string(e.Kind), e.Table, "shard "+sharding.FormatID(e.Shard)+": "+e.Detail)
		}
	}
	m.cfg.Logger.Log(context.Background(), level, "sharded tables", "event", string(e.Kind), "table", e.Table, "shard_id", sharding.FormatID(e.Shard), "detail", e.Detail)
}

// ShardStats waits for no other node. It is for internal use.
func (m *Member) ShardStats() ShardStats {
	if h := m.shards.Load(); h != nil {
		return h.cluster.Stats()
	}
	return ShardStats{}
}

// IsSharded never blocks, and may be out of date. It is for internal use.
func (m *Member) IsSharded(table string) bool {
	h := m.shards.Load()
	return h != nil && h.cluster.Table(table) != nil
}

func (m *Member) shardHealth(ctx context.Context) *kv.ShardHealth {
	switch h, err := m.host(ctx); {
	case h != nil:
		return h.cluster.Health()
	case err != nil:
		return &kv.ShardHealth{Unavailable: []string{err.Error()}}
	}
	return nil
}

var errNoHost = reword.As("this node has not opened its store of shards yet: try again", kv.ErrNotReady)

// host returns the running host, or nil if the cluster needs none.
func (m *Member) host(ctx context.Context) (*shardHost, error) {
	switch h, failure := m.shards.Load(), m.shardsFailure.Load(); {
	case h != nil || m.hostConfig(ctx) == nil:
		return h, nil
	case failure != nil:
		return nil, reword.As((*failure).Error()+"; fix that, or connect to another node", kv.ErrNotReady)
	}
	return nil, errNoHost
}

// DrainShards moves a node's copies of shards to other nodes, and reports whether it had any. It moves
// nothing if the node could not give up its vote in the main shard afterwards. It is for internal use.
func (m *Member) DrainShards(ctx context.Context, node string) (hadCopies bool, err error) {
	h, err := m.host(ctx)
	if h == nil || !h.cluster.HasCopies(node) {
		return false, err
	}
	status, err := m.status(ctx)
	if err == nil {
		_, err = seats.Without(status.Shards[strong.Data].Roster, m.nodes(), node)
	}
	if err == nil {
		err = h.cluster.Remove(ctx, node, len(m.environment(status).Voters))
	}
	return true, err
}

// LeaveShards moves this node's copies away, for as long as that makes progress. It is for internal use.
func (m *Member) LeaveShards(ctx context.Context) error {
	h, err := m.host(ctx)
	if h == nil {
		return err
	}
	for before := math.MaxInt; ; {
		round, cancel := context.WithTimeout(ctx, drainInterval)
		left, err := h.cluster.Drain(round, m.cfg.Name)
		if cancel(); !errors.Is(err, kv.ErrOutcomeUnknown) || left == 0 || left >= before {
			return err
		}
		before = left
	}
}

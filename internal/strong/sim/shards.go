package sim

// Histories with sharded tables.
//
// Every node gets a second core (shards_cluster.go). Clients use one table at any node
// (shards_clients.go) and watch it (shards_watcher.go), while the policy and an operator split, merge
// and alter it. In some histories a second table is dropped and created again (shards_catalogue.go).
// Beyond the usual faults, goroutines stall between two calls, and nodes join, are drained, lose their
// disks, or are lost in such numbers that a recovery is needed (shards_operator.go).
//
// Everything that clients see goes into a ledger, which is checked at the end (shards_ledger.go). By
// then all handovers must have finished, and must have left nothing behind.

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/kvnode/kvnode/internal/base/sharddelay"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/internal/sharding"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/internal/strong/store"
	"github.com/kvnode/kvnode/kv"
)

const (
	// shardCounts is the prefix of this workload's counters in a Report.
	shardCounts     = "shards"
	shardedTable    = "sharded"
	numShardClients = 4
	// shardFaultTime is how long faults are injected, unless an operator's procedure takes longer.
	shardFaultTime = 10 * time.Second
)

// shardEvents returns what the histories must provoke if they have all faults.
func shardEvents(faults []Fault) (all []Fault) {
	if slices.ContainsFunc(AllFaults(), func(f Fault) bool { return !slices.Contains(faults, f) }) {
		return nil
	}
	for _, what := range []string{
		"split", "merged", "withdrawn", "moving", "handover by policy", "handover by hand", "altered", "dropped", "stall",
		"write answered again", "transaction with a lock", "write without a copy", "scan", "expiry watched", "watch resumed", "watch compacted",
		"drained", "disk lost", "range recovered", "range lost", "main shard recovered", "repair interrupted", "two repairs", "lost node returned",
	} {
		all = append(all, Fault(shardCounts+": "+what))
	}
	return all
}

// shardHistory is the part of a history that has sharded tables.
type shardHistory struct {
	*history

	cluster *shardCluster
	ledger  *shardLedger
	// defaultTTL is the latest option of the table that has been acknowledged. askedTTL is the latest
	// one that was requested, and only rises.
	defaultTTL, askedTTL time.Duration
	// repeatable holds the writes that have an idempotency key, and unusedLeases the keys that may get a
	// short time to live.
	repeatable   []func(context.Context) error
	unusedLeases []string
}

func (h *history) playShards(ctx context.Context) {
	w, s := h.w, h.startShards(ctx)
	s.cluster.count("histories")
	h.injector.setFaultRates()
	s.cluster.beforeCall, w.afterWrite = s.disturb, s.maybeCrashTransfer
	watchers := []*shardWatcher{{history: s}, {history: s, isFickle: true}}
	actors := []*actor{w.spawn(h.injector.run), h.repeat(func() { s.handOver(ctx) }), h.repeat(func() { s.alter(ctx) })}
	for range numShardClients {
		actors = append(actors, h.repeat(func() { s.operate(ctx) }))
	}
	for _, watcher := range watchers {
		actors = append(actors, h.repeat(func() { watcher.followBriefly(ctx) }))
	}
	if w.chance(0.25) {
		actors = append(actors, s.startScratchTable(ctx)...)
	}
	s.changeNodes(ctx, w.now+shardFaultTime)
	h.injector.end()
	w.join(actors...)
	s.conclude(ctx, watchers)
}

// startShards creates the table and its constant keys, before any faults.
func (h *history) startShards(ctx context.Context) *shardHistory {
	w := h.w
	h.operator.bootstrap(ctx, shard.Rules{}, pick(w, w.nodes...))
	s := &shardHistory{history: h, ledger: newShardLedger(w), defaultTTL: time.Hour, askedTTL: time.Hour}
	s.cluster = startShardCluster(ctx, w, sharding.Config{
		Delays: sharddelay.Delays{
			Cooldown: pick(w, 200*ms, time.Second), LoadWindow: 1200 * ms, Retire: pick(w, 500*ms, 3*time.Second), Long: pick(w, 1500*ms, 4*time.Second), Short: time.Second,
		},
		Rules: shard.Rules{ChangeLogBytes: pick(w, 300, 4000, 0, 0), SessionLife: pick(w, 1500*ms, 0, 0)}, StepBytes: pick(w, 1200, 4000, 4000, 0),
	})
	s.cluster.onEvent = func(e sharding.Event) {
		if (e.Kind == sharding.Split || e.Kind == sharding.Merged) && !strings.Contains(e.Detail, "operator") {
			s.cluster.count("handover by policy")
		}
	}
	if late := pick(w, s.cluster.all...); !slices.Contains(late.environment().Voters, late.name) && len(late.environment().Voters) > 0 {
		late.joinsAt = w.upTo(shardFaultTime)
	}
	options := kv.TableOptions{TTL: kv.TTLOf(s.defaultTTL), Shards: s.drawPolicy()}
	s.eventually("create the table", func() error { return s.cluster.any().tables().CreateTable(ctx, shardedTable, options) })
	s.writeConstants(ctx)
	return s
}

func (s *shardHistory) drawPolicy() kv.ShardPolicy {
	const none = kv.NoShardLimit
	w := s.w
	return kv.ShardPolicy{
		Min: pick(w, 1, 1, 2), Max: pick(w, 2, 3, 4, 5), Separator: "/",
		Keys: pick[int64](w, none, 6, 16), Bytes: pick[int64](w, none, none, 150), Load: pick[int64](w, none, none, none, 10),
	}
}

// eventually repeats something that must succeed once the faults allow it.
func (s *shardHistory) eventually(what string, do func() error) {
	var err error
	if !s.w.within(3*convergeTimeout, func() bool { err = do(); return err == nil }) {
		s.w.fail("%s: %w", what, err)
		s.cluster.traceReplicas()
		s.w.wait()
	}
}

// callTimeout is the context key of a client's timeout for each call. A deadline would be in real time.
type callTimeout struct{}

// disturb injects the faults that are aimed at the moment between two calls of a goroutine.
func (s *shardHistory) disturb(ctx context.Context, h *shardHost, call *strong.Call) {
	w, odds := s.w, 0.005
	if timeout, ok := ctx.Value(callTimeout{}).(time.Duration); ok {
		call.Timeout = min(call.Timeout, timeout)
	}
	switch r := call.Request; {
	case s.injector.isOver || call.Command != nil:
		return
	case r == nil:
	case r.Verb != shard.Control:
		if h.shards.status(call.Shard).Applied == 0 {
			s.cluster.count("write without a copy")
		}
	case r.Adjustment.IsRepair && s.allows(Crash) && w.chance(0.1):
		s.cluster.count("repair interrupted")
		s.injector.inject(Crash, h.node, w.upTo(time.Second))
	case len(r.Adjustment.Serves) > 0:
		odds = 0.1
	default:
		odds = 0.01
	}
	if s.allows(Pause) && w.chance(odds) {
		s.stall(h, call.Request != nil && s.allows(Cut) && w.chance(0.3))
	}
}

// stall holds up a goroutine. If its node is cut off meanwhile, another leader may take over its work.
func (s *shardHistory) stall(h *shardHost, isCutOff bool) {
	d := s.w.upTo(pick(s.w, 300*ms, 2*time.Second))
	s.w.tracef("fault: a goroutine of %s stalls for %v, cut off: %t", h.name, d, isCutOff)
	if s.cluster.count("stall"); isCutOff {
		s.w.net.isolate(h.node, d)
	}
	s.w.sleep(d)
}

// maybeCrashTransfer crashes a node that has staged rows of a shard's snapshot.
func (s *shardHistory) maybeCrashTransfer(n *node) {
	if w := s.w; n.main != nil && !s.injector.isOver && w.chance(0.01) && s.allows(installCrashFault) && n.disk.bytes("i", "j") > 0 {
		w.after(w.upTo(n.disk.latency), func() { s.injector.inject(Crash, n.main, w.upTo(300*ms)) })
	}
}

func (s *shardHistory) allows(f Fault) bool { return slices.Contains(s.injector.allowed, f) }

func (s *shardHistory) conclude(ctx context.Context, watchers []*shardWatcher) {
	w, c := s.w, s.cluster
	s.eventually("agree on the options", func() error { return s.checkOptions(ctx) })
	still := kv.ShardPolicy{Min: kv.MaxShards, Max: kv.MaxShards, Keys: kv.NoShardLimit, Bytes: kv.NoShardLimit, Load: kv.NoShardLimit}
	s.eventually("stop the policy", func() error { return c.any().tables().AlterTable(ctx, shardedTable, kv.TableOptions{Shards: still}) })
	// How many voters a shard needs depends on the main shard, whose last change may still be under way.
	w.within(timeLimit, func() bool { return w.leader() != nil && new(w.leader().status(strong.Data).Roster).IsSettled() })
	s.eventually("clean up", func() error {
		w.sleep(shardStepInterval)
		return c.checkTidy(ctx)
	})
	s.eventually("expire the keys", func() error { return s.checkExpired(ctx) })
	for _, watcher := range watchers {
		s.eventually("finish a watch", func() error { return watcher.follow(ctx, c.any(), 0) })
	}
	if victim := c.any(); len(victim.environment().Voters) >= 3 {
		victim.isGone, victim.isAvoided = true, true
		victim.crash()
		s.eventually("read without "+victim.name, func() error { return s.checkExpired(ctx) })
	}
	for _, h := range c.all {
		// A replica keeps its latest view until the next tick, and a view for another node until its lease ends.
		if !w.within(convergeTimeout, func() bool { return h.shards.disk.frozen+h.disk.frozen == 0 }) {
			w.fail("%s has left views open", h.name)
		}
	}
	if w.counts[string(shard.Diverged)]+w.counts[string(shard.Forked)] > 0 {
		w.fail("replicas have diverged")
	}
	if err := s.ledger.check(); err != nil {
		w.fail("%w", err)
	}
}

// checkTidy verifies that all shards are healthy and idle, and that the nodes store nothing else.
func (c *shardCluster) checkTidy(ctx context.Context) error {
	all, err := c.any().tables().Shards(ctx, shardedTable)
	if i := slices.IndexFunc(all, func(x kv.Shard) bool { return x.Activity+x.Problem != "" }); i >= 0 {
		return fmt.Errorf("shard %+v", all[i])
	}
	if err == nil && !c.isGreen() {
		return errors.New("health is not green")
	}
	for i := 0; err == nil && i < len(c.all); i++ {
		err = c.all[i].checkStored(all)
	}
	return err
}

// checkStored verifies that each data row on the node's disk is served by a shard with a copy here.
func (h *shardHost) checkStored(all []kv.Shard) (err error) {
	_ = h.shards.disk.Scan("e", "f", store.Ascending, func(row string, _ []byte) bool { // an in-memory scan cannot fail
		id, key := sharding.FormatID(shard.ID(binary.BigEndian.Uint64([]byte(row[1:9])))), shard.Key(row[9:])
		switch i := slices.IndexFunc(all, func(x kv.Shard) bool { return x.ID == id }); {
		case i < 0 && h.keepsOrphans():
		case i < 0 || !slices.ContainsFunc(all[i].Copies, func(c kv.ShardCopy) bool { return c.Node == h.name }):
			err = fmt.Errorf("%s still has a replica of shard %s", h.name, id)
		case !belongsTo(key, all[i]):
			err = fmt.Errorf("%s has the row %q in shard %+v", h.name, key, all[i])
		}
		return err == nil
	})
	return err
}

// keepsOrphans reports whether the node names shards whose table was lost in a recovery.
func (h *shardHost) keepsOrphans() bool {
	return h.status(strong.Data).Group.Generation != 0 && len(h.cluster.Health().Orphaned) > 0
}

func belongsTo(key shard.Key, x kv.Shard) bool {
	from, to := sharding.Rows.Key(x.From), sharding.Rows.Key(x.To)
	if key.Table() == sharding.Receipts {
		from, to = sharding.ReceiptKey(x.From, ""), sharding.ReceiptKey(x.To, "")
	}
	return key.Table() < sharding.Rows || from <= key && (x.To == "" || key < to)
}

// traceReplicas shows the state in which a history is stuck.
func (c *shardCluster) traceReplicas() {
	for _, h := range c.all {
		if !h.shards.isUp {
			continue
		}
		all := h.shards.core.Status().Shards
		for _, id := range slices.Sorted(maps.Keys(all)) {
			s := all[id]
			c.w.tracef("%s has replica %d of shard %x: %+v, applied %d of %+v, %v", h.name, s.ID, id, s.Reign, s.Applied, s.Reach, s.Roster)
		}
	}
}

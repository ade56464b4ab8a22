package sim

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/sharddelay"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/internal/sharding"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/internal/strong/tables"
	"github.com/kvnode/kvnode/kv"
)

// shardScenario is a scenario with a sharded table that splits and merges only by hand.
type shardScenario struct {
	*scenario

	cluster *shardCluster
	// via is the node that the test's client uses.
	via *shardHost
}

// withShards runs a scenario whose table has one shard, with the keys a, h and x.
func withShards(t *testing.T, nodes int, script func(context.Context, *shardScenario)) {
	t.Helper()
	withNodes(t, make([]strong.Config, nodes), func(base *scenario) {
		ctx := t.Context()
		base.bootstrap(ctx, shard.Rules{}, base.nodes[0])
		base.converge()
		delays := sharddelay.Delays{Cooldown: time.Hour, LoadWindow: time.Minute, Retire: 10 * time.Second, Long: time.Hour, Short: time.Minute}
		c := startShardCluster(ctx, base.world, sharding.Config{Delays: delays})
		s := &shardScenario{base, c, c.all[0]}
		require.NoError(t, s.store().CreateTable(ctx, shardedTable, kv.TableOptions{Shards: kv.ShardPolicy{Max: 4}}))
		s.set(ctx, "a=0 h=0 x=0")
		s.sleep(time.Second)
		script(ctx, s)
	})
}

func (s *shardScenario) store() *tables.Store { return s.via.tables() }

// set writes pairs such as "a=1 b=2", one after the other.
func (s *shardScenario) set(ctx context.Context, pairs string) {
	s.t.Helper()
	for pair := range strings.FieldsSeq(pairs) {
		key, value, _ := strings.Cut(pair, "=")
		require.NoError(s.t, s.store().Set(ctx, shardedTable, key, []byte(value), kv.WriteOptions{}))
	}
}

func (s *shardScenario) entry(ctx context.Context, key string) kv.Entry {
	s.t.Helper()
	e, err := s.store().Get(ctx, shardedTable, key)
	require.NoError(s.t, err)
	return e
}

// dump returns all entries, in the format of set.
func (s *shardScenario) dump(ctx context.Context) string {
	s.t.Helper()
	var pairs []string
	for e, err := range s.store().Scan(ctx, shardedTable, kv.Query{}) {
		require.NoError(s.t, err)
		pairs = append(pairs, e.Key+"="+string(e.Value))
	}
	return strings.Join(pairs, " ")
}

// changesSince returns the changes so far, in the format of set, and the next resume token.
func (s *shardScenario) changesSince(ctx context.Context, since string) (pairs, token string) {
	s.t.Helper()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s.after(10*time.Second, cancel)
	changes, err := s.store().WatchSince(ctx, shardedTable, kv.Pattern{}, since)
	require.NoError(s.t, err)
	var all []string
	for c, err := range changes {
		if require.NoError(s.t, err); c.Mark == kv.Synced {
			token = c.Token
			break
		}
		all = append(all, c.Entry.Key+"="+string(c.Entry.Value))
	}
	require.NotEmpty(s.t, token, "the watch has not caught up")
	return strings.Join(all, " "), token
}

func (s *shardScenario) split(ctx context.Context, key string) {
	s.t.Helper()
	require.NoError(s.t, s.store().SplitShard(ctx, shardedTable, key))
}

// merge joins the shard of x to its left neighbour.
func (s *shardScenario) merge(ctx context.Context) {
	s.t.Helper()
	require.NoError(s.t, s.store().MergeShard(ctx, shardedTable, "x"))
}

func (s *shardScenario) alterTTL(ctx context.Context, ttl time.Duration) {
	s.t.Helper()
	require.NoError(s.t, s.store().AlterTable(ctx, shardedTable, kv.TableOptions{TTL: kv.TTLOf(ttl)}))
}

// appliedTTL returns the time to live that a write of x gets, in whole hours.
func (s *shardScenario) appliedTTL(ctx context.Context) time.Duration {
	s.t.Helper()
	s.set(ctx, "x=1")
	return s.entry(ctx, "x").TTL.Round(time.Hour)
}

// shardAt returns the ID of the table's i-th shard, and the hosts of its copies.
func (s *shardScenario) shardAt(ctx context.Context, i int) (_ shard.ID, hosts []*shardHost) {
	s.t.Helper()
	all, err := s.store().Shards(ctx, shardedTable)
	require.NoError(s.t, err)
	id, err := strconv.ParseUint(all[i].ID, 16, 64)
	require.NoError(s.t, err)
	for _, c := range all[i].Copies {
		hosts = append(hosts, s.cluster.all[s.named(c.Node).index])
	}
	return shard.ID(id), hosts
}

func except(all []*shardHost, some ...*shardHost) []*shardHost {
	return slices.DeleteFunc(slices.Clone(all), func(h *shardHost) bool { return slices.Contains(some, h) })
}

// interrupt starts an action, and holds up the first matching call at any node. It returns that node,
// and a function that lets the call continue and waits for the action.
func (s *shardScenario) interrupt(matches func(*strong.Call) bool, action func()) (at *shardHost, finish func()) {
	s.t.Helper()
	isHeld := true
	s.cluster.beforeCall = func(_ context.Context, h *shardHost, call *strong.Call) {
		if at == nil && matches(call) {
			at = h
			s.within(timeLimit, func() bool { return !isHeld })
		}
	}
	a := s.spawn(action)
	require.True(s.t, s.within(10*time.Second, func() bool { return at != nil }))
	return at, func() {
		isHeld = false
		s.join(a)
	}
}

func isControl(c *strong.Call) bool { return c.Request != nil && c.Request.Verb == shard.Control }

func isCopyStep(c *strong.Call) bool { return isControl(c) && len(c.Request.Adjustment.Rows) > 0 }

func isRangeChange(c *strong.Call) bool { return isControl(c) && len(c.Request.Adjustment.Serves) > 0 }

// isActivation matches the change of range that follows the fence.
func isActivation(c *strong.Call) bool {
	return isRangeChange(c) && c.Request.Adjustment.MinVersion != 0
}

// lose stops nodes permanently.
func (s *shardScenario) lose(hosts ...*shardHost) {
	for _, h := range hosts {
		h.isGone = true
		h.wipe()
	}
}

func (s *shardScenario) repair(ctx context.Context) {
	s.t.Helper()
	s.sleep(3 * time.Second) // until the lost nodes are missed
	_, err := s.via.recoverShards(ctx)
	require.NoError(s.t, err)
}

package sim

import (
	"context"
	"errors"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/internal/strong/tables"
	"github.com/kvnode/kvnode/kv"
)

// rounds records the calls that need a majority: r for a read, c for a commit, and s for a stale
// commit.
type rounds struct {
	strong.Caller
	asked string
}

func (r *rounds) Call(ctx context.Context, call strong.Call) strong.Reply {
	reply := r.Caller.Call(ctx, call)
	switch {
	case reply.Answer.Verdict == shard.Stale:
		r.asked += "s"
	case call.Request != nil:
		r.asked += "c"
	case !call.Read.Local:
		r.asked += "r"
	}
	return reply
}

func roundsOf(n *node, do func(*tables.Store)) string {
	r := &rounds{Caller: n.process}
	do(tables.New(r))
	return r.asked
}

// withFreshReplicas runs a scenario in which every node has recently heard from a majority.
func withFreshReplicas(t *testing.T, seed uint64, script func(context.Context, *scenario)) {
	t.Helper()
	withTable(t, seed, shard.Rules{}, func(ctx context.Context, s *scenario) {
		for _, n := range s.nodes {
			s.get(n, "k")
		}
		script(ctx, s)
	})
}

// behind returns a follower that has missed the writes made by meanwhile. The outage is too short
// for it to suspect the leader.
func (s *scenario) behind(meanwhile func(*tables.Store)) *node {
	leader, n := s.leader(), s.follower(0)
	s.get(n, "k")
	s.hold(leader, n, 200*ms)
	meanwhile(tables.New(leader.process))
	return n
}

func errOf[T any](_ T, err error) error { return err }

func putOne(ctx context.Context, at *tables.Store, value string, opts ...kv.WriteOption) (kv.Written, error) {
	return at.Put(ctx, "t", []kv.KV{{Key: "k", Value: []byte(value)}}, kv.GatherOptions(opts...))
}

func TestSingleRequestWriteNeedsOneRoundTrip(t *testing.T) {
	t.Parallel()
	withFreshReplicas(t, 1, func(ctx context.Context, s *scenario) {
		for _, n := range s.nodes {
			s.get(n, "k")
			once := kv.WithCallOptions(ctx, kv.CallOptions{IdempotencyKey: n.name})
			require.Equal(t, "cccccc", roundsOf(n, func(at *tables.Store) {
				require.NoError(t, errors.Join(
					errOf(putOne(ctx, at, "1", kv.IfAbsent())),
					errOf(putOne(once, at, "2")),
					errOf(at.Incr(ctx, "t", "k", 1, kv.WriteOptions{})),
					errOf(at.Expire(ctx, "t", "k", time.Hour, kv.WriteOptions{})),
					errOf(at.Txn(ctx, kv.Txn{Then: []kv.Step{{Op: kv.OpIncr, Table: "t", Key: "k", By: 1}}})),
					errOf(at.Delete(ctx, "t", []string{"k"}, kv.WriteOptions{})),
				))
			}))
		}
	})
}

func TestStaleReplicaAnswersAsTheLeaderWould(t *testing.T) {
	t.Parallel()
	seen := map[string]int{}
	for seed := range uint64(5) {
		withFreshReplicas(t, seed, func(ctx context.Context, s *scenario) {
			m := &model{s: s, hasTable: true}
			for range 60 {
				n := s.behind(func(leader *tables.Store) { m.mutate(ctx, leader) })
				seen[roundsOf(n, func(at *tables.Store) { m.write(ctx, at) })]++
			}
		})
	}
	// An optimistic run commits; or is stale, and the second run commits, fails or only reads; or
	// proposes nothing.
	for _, asked := range []string{"c", "sc", "s", "sr", "rc", "r"} {
		require.Positive(t, seen[asked], asked)
		delete(seen, asked)
	}
	require.Empty(t, seen, "no write asks more than twice")
}

// model tracks the expected state of table t and its key k, for one sequential client.
type model struct {
	s        *scenario
	hasTable bool
	// value is empty while the key is absent.
	value  string
	serial int
}

func (m *model) mutate(ctx context.Context, at *tables.Store) {
	switch {
	case !m.hasTable:
		m.hasTable = true
		require.NoError(m.s.t, at.CreateTable(ctx, "t", kv.TableOptions{}))
	case m.s.chance(0.1):
		m.hasTable, m.value = false, ""
		require.NoError(m.s.t, at.DropTable(ctx, "t"))
	default:
		m.write(ctx, at)
	}
}

// write makes a random write, with or without an idempotency key, and checks the result.
func (m *model) write(ctx context.Context, at *tables.Store) {
	if m.serial++; m.s.chance(0.2) {
		ctx = kv.WithCallOptions(ctx, kv.CallOptions{IdempotencyKey: strconv.Itoa(m.serial)})
	}
	pick(m.s.world, m.put, m.set, m.putIf, m.remove, m.expire, m.incr, m.swap)(ctx, at)
}

func (m *model) put(ctx context.Context, at *tables.Store) {
	value := pick(m.s.world, "text", strconv.Itoa(m.serial))
	w, err := putOne(ctx, at, value)
	m.check(w.Previous, err, nil, value)
}

func (m *model) set(ctx context.Context, at *tables.Store) {
	value := strconv.Itoa(m.serial)
	err := at.Set(ctx, "t", "k", []byte(value), kv.WriteOptions{})
	m.check([]kv.Entry{{Value: []byte(m.value)}}, err, nil, value) // the next write verifies the value
}

func (m *model) putIf(ctx context.Context, at *tables.Store) {
	w, err := putOne(ctx, at, "1", kv.IfAbsent())
	m.check(w.Previous, err, errorIf(m.value != "", kv.ErrConflict), "1")
}

func (m *model) remove(ctx context.Context, at *tables.Store) {
	w, err := at.Delete(ctx, "t", []string{"k"}, kv.WriteOptions{})
	m.check(w.Previous, err, nil, "")
}

func (m *model) expire(ctx context.Context, at *tables.Store) {
	w, err := at.Expire(ctx, "t", "k", time.Hour, kv.WriteOptions{})
	m.check(w.Previous, err, errorIf(m.value == "", kv.ErrNotFound), m.value)
}

// incr only reads if it adds 0.
func (m *model) incr(ctx context.Context, at *tables.Store) {
	by, next := m.s.rand.IntN(2), m.value
	if n, _ := strconv.Atoi(m.value); by != 0 {
		next = strconv.Itoa(n + by)
	}
	counted, err := at.Incr(ctx, "t", "k", int64(by), kv.WriteOptions{})
	m.check(counted.Previous, err, errorIf(m.value == "text", kv.ErrNotNumber), next)
}

// swap only reads if the key is absent.
func (m *model) swap(ctx context.Context, at *tables.Store) {
	get, next := kv.Step{Op: kv.OpGet, Table: "t", Key: "k"}, ""
	if m.value != "" {
		next = strconv.Itoa(m.serial)
	}
	result, err := at.Txn(ctx, kv.Txn{
		If:   []kv.Condition{{Table: "t", Key: "k", Exists: new(true)}},
		Then: []kv.Step{get, {Op: kv.OpPut, Table: "t", Key: "k", Value: []byte(next)}},
		Else: []kv.Step{get},
	})
	require.Equal(m.s.t, next != "", result.Succeeded)
	m.check(result.Entries, err, nil, next)
}

func (m *model) check(previous []kv.Entry, err, want error, next string) {
	m.s.t.Helper()
	if !m.hasTable {
		want = kv.ErrNoTable
	}
	if require.ErrorIs(m.s.t, err, want); err == nil {
		require.Equal(m.s.t, m.value, string(previous[0].Value))
		m.value = next
	}
}

func errorIf(cond bool, err error) error {
	if cond {
		return err
	}
	return nil
}

func TestUserFunctionsNeverSeeAStaleReplica(t *testing.T) {
	t.Parallel()
	withFreshReplicas(t, 1, func(ctx context.Context, s *scenario) {
		var shown []string
		after := func(value string) *tables.Store {
			return s.at(s.behind(func(leader *tables.Store) { require.NoError(t, errOf(putOne(ctx, leader, value))) }).index)
		}
		require.NoError(t, errOf(after("1").Update(ctx, "t", "k", func(e kv.Entry) ([]byte, error) {
			shown = append(shown, string(e.Value))
			return nil, nil
		}, kv.WriteOptions{})))
		require.NoError(t, after("2").Transact(ctx, strong.TxOptions{}, func(tx *tables.Tx) error {
			e, _ := tx.Get("t", "k")
			shown = append(shown, string(e.Value))
			return tx.Put("t", "k", nil)
		}))
		require.Equal(t, []string{"1", "2"}, shown)
	})
}

func TestOptimisticRunThatIsTooLargeDoesNotCount(t *testing.T) {
	t.Parallel()
	trio(t, func(s *scenario) {
		n := s.behind(func(*tables.Store) { s.put(s.leader(), "hello", "new") })
		_, err := n.client().Transact(t.Context(), strong.TxOptions{Guess: true, Attempts: 1}, func(tx *strong.Tx) error {
			if e, _ := tx.Get(key("hello")); string(e.Value) != "new" {
				for i := range shard.MaxKeys {
					_, _ = tx.Get(key(strconv.Itoa(i)))
				}
			}
			return tx.Put(key("k"), nil)
		})
		require.NoError(t, err)
	})
}

func TestNodeLongWithoutAMajorityProposesNothing(t *testing.T) {
	t.Parallel()
	withFreshReplicas(t, 1, func(ctx context.Context, s *scenario) {
		n := s.follower(0)
		require.NoError(t, errOf(putOne(ctx, s.at(n.index), "1")))
		s.net.cut(n, s.leader(), time.Minute) // it still hears the leader
		require.ErrorIs(t, errOf(putOne(ctx, s.at(n.index), "2")), kv.ErrOutcomeUnknown)
		require.ErrorIs(t, errOf(putOne(ctx, s.at(n.index), "3")), kv.ErrNoQuorum)
		require.ErrorIs(t, s.at(n.index).Set(ctx, "t", "k", nil, kv.WriteOptions{}), kv.ErrNoQuorum)
	})
}

func TestBlindPutConflictsOnlyWithAChangeOfItsTable(t *testing.T) {
	t.Parallel()
	withFreshReplicas(t, 1, func(ctx context.Context, s *scenario) {
		blind := kv.WithCallOptions(ctx, kv.CallOptions{OmitPrevious: true})
		var written kv.Written
		put := func(at *tables.Store) {
			var err error
			written, err = putOne(blind, at, "last")
			require.NoError(t, err)
		}
		n := s.behind(func(leader *tables.Store) { require.NoError(t, errOf(putOne(ctx, leader, "first"))) })
		require.Equal(t, "c", roundsOf(n, put))
		e, err := s.at(0).Get(ctx, "t", "k")
		require.NoError(t, err)
		require.Equal(t, []string{"last", e.Context}, []string{string(e.Value), written.Contexts[0]})
		require.ErrorIs(t, errOf(putOne(blind, s.at(0), "again", kv.IfAbsent())), kv.ErrConflict)

		n = s.behind(func(leader *tables.Store) {
			require.NoError(t, errors.Join(leader.DropTable(ctx, "t"), leader.CreateTable(ctx, "t", kv.TableOptions{TTL: "1h"})))
		})
		require.Equal(t, "sc", roundsOf(n, put))
		e, err = s.at(0).Get(ctx, "t", "k")
		require.NoError(t, err)
		require.Positive(t, e.TTL)
	})
}

func TestBlindPutIsNotRetriedAfterAnUnknownOutcome(t *testing.T) {
	t.Parallel()
	withFreshReplicas(t, 1, func(ctx context.Context, s *scenario) {
		n := s.follower(0)
		require.NoError(t, s.at(n.index).Set(ctx, "t", "k", nil, kv.WriteOptions{}))
		s.net.cut(n, s.leader(), time.Minute)
		require.ErrorIs(t, s.at(n.index).Set(ctx, "t", "k", nil, kv.WriteOptions{}), kv.ErrOutcomeUnknown)
	})
}

// sluggish reports the first commit as stale after four seconds, and has no majority afterwards.
type sluggish struct {
	strong.Caller
	s         *scenario
	isRefused bool
}

func (c *sluggish) Call(ctx context.Context, call strong.Call) strong.Reply {
	switch {
	case call.Request == nil:
		return c.Caller.Call(ctx, call)
	case c.isRefused:
		c.s.sleep(call.Timeout)
		return strong.Reply{Err: kv.ErrNoQuorum}
	}
	c.s.sleep(4 * time.Second)
	c.isRefused = true
	return strong.Reply{Answer: shard.Answer{Verdict: shard.Stale}}
}

func TestPutThatFallsBackToATransactionKeepsItsDeadline(t *testing.T) {
	t.Parallel()
	withFreshReplicas(t, 1, func(ctx context.Context, s *scenario) {
		at := tables.New(&sluggish{Caller: s.leader().process, s: s})
		took := s.takes(func() { require.ErrorIs(t, at.Set(ctx, "t", "k", nil, kv.WriteOptions{}), kv.ErrNoQuorum) })
		require.InDelta(t, strong.DefaultTimeout, took, float64(shard.TickInterval))
	})
}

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

// commits wraps a node, and records the number of transactions in each commit.
type commits struct {
	*process
	sizes []int
}

func (c *commits) Call(ctx context.Context, call strong.Call) strong.Reply {
	if r := call.Request; r != nil && len(r.Writes) > 0 {
		c.sizes = append(c.sizes, max(len(r.Lengths), 1))
	}
	return c.process.Call(ctx, call)
}

// withSeries runs a scenario with the table t, in a group that supports series.
func withSeries(t *testing.T, seed uint64, script func(context.Context, *scenario)) {
	t.Helper()
	withFreshReplicas(t, seed, func(ctx context.Context, s *scenario) {
		require.True(t, s.within(5*time.Second, func() bool { return s.leader().status(strong.Data).Release >= 2 }))
		s.converge()
		script(ctx, s)
	})
}

func (s *scenario) count(name string) int64 {
	s.t.Helper()
	e, err := s.at(s.leader().index).Get(s.t.Context(), "t", name)
	require.NoError(s.t, err)
	n, err := e.Number()
	require.NoError(s.t, err)
	return n
}

func TestHotKeyAtThreeNodesCountsExactlyWithFewCommits(t *testing.T) {
	t.Parallel()
	withSeries(t, 1, func(ctx context.Context, s *scenario) {
		const clients, rounds = 256, 4
		var nodes []*commits
		var stores []*tables.Store
		for i, n := range s.nodes {
			nodes = append(nodes, &commits{process: n.process})
			stores = append(stores, tables.New(nodes[i]))
		}
		answers := map[int64]kv.Counted{}
		s.together(clients, func(i int) {
			for range rounds {
				counted, err := stores[i%3].Incr(ctx, "t", "k", 1, kv.WriteOptions{})
				require.NoError(t, err)
				answers[counted.Number] = counted
			}
		})
		require.EqualValues(t, clients*rounds, s.count("k"))
		require.Less(t, len(nodes[0].sizes)+len(nodes[1].sizes)+len(nodes[2].sizes), clients*rounds/8)
		versions := map[string]bool{}
		for n, before := int64(1), "0"; n <= clients*rounds; n++ {
			require.Equal(t, before, answers[n].Previous[0].Context, "the version before %d", n)
			before = answers[n].Contexts[0]
			versions[before] = true
		}
		require.Len(t, versions, clients*rounds)
	})
}

func TestCallsOfASeriesFailIndependentlyAndKeepTheFirstExpiry(t *testing.T) {
	t.Parallel()
	withSeries(t, 1, func(ctx context.Context, s *scenario) {
		node := &commits{process: s.leader().process}
		at := tables.New(node)
		by := []int64{1, 1, 1<<63 - 1, 0, 1}
		ttl := []*time.Duration{nil, new(time.Minute), nil, nil, new(time.Hour)}
		counted, errs := make([]kv.Counted, len(by)), make([]error, len(by))
		s.together(len(by), func(i int) { counted[i], errs[i] = at.Incr(ctx, "t", "k", by[i], kv.WriteOptions{TTL: ttl[i]}) })
		require.Equal(t, []int{1, 4}, node.sizes)
		require.ErrorIs(t, errs[2], kv.ErrNotNumber)
		require.NoError(t, errors.Join(errs[0], errs[1], errs[3], errs[4]))
		require.Equal(t, []int64{1, 2, 2, 3}, []int64{counted[0].Number, counted[1].Number, counted[3].Number, counted[4].Number})
		require.Equal(t, counted[1].Contexts[0], counted[4].Previous[0].Context)
		require.InDelta(t, time.Minute, counted[4].Previous[0].TTL, float64(time.Second))
		e, err := at.Get(ctx, "t", "k")
		require.NoError(t, err)
		require.InDelta(t, time.Minute, e.TTL, float64(time.Second))
	})
}

func TestIdempotencyKeyInASeriesCountsOnceAndRepeatsItsAnswer(t *testing.T) {
	t.Parallel()
	withSeries(t, 1, func(ctx context.Context, s *scenario) {
		incr := func(at *tables.Store, i int) kv.Counted {
			counted, err := at.Incr(kv.WithCallOptions(ctx, kv.CallOptions{IdempotencyKey: strconv.Itoa(i / 2)}), "t", "k", 1, kv.WriteOptions{})
			require.NoError(t, err)
			return counted
		}
		at, first := s.at(0), make([]kv.Counted, 12)
		s.together(len(first), func(i int) { first[i] = incr(at, i) })
		for i := range first {
			require.Equal(t, first[i-i%2], first[i])
			require.Equal(t, first[i], incr(s.at(1), i))
		}
		require.EqualValues(t, len(first)/2, s.count("k"))
	})
}

func TestRefusalInASeriesWaitsUntilItsInputIsConfirmed(t *testing.T) {
	t.Parallel()
	withSeries(t, 1, func(ctx context.Context, s *scenario) {
		require.NoError(t, errOf(putOne(ctx, s.at(0), "no number")))
		s.converge()
		at := tables.New(s.behind(func(leader *tables.Store) { require.NoError(t, errOf(putOne(ctx, leader, "10"))) }).process)
		s.together(5, func(int) { require.NoError(t, errOf(at.Incr(ctx, "t", "k", 1, kv.WriteOptions{}))) })
		require.EqualValues(t, 15, s.count("k"))
	})
}

func TestCallThatGivesUpIsUnknownOnlyIfItsSeriesIsInFlight(t *testing.T) {
	t.Parallel()
	withSeries(t, 1, func(ctx context.Context, s *scenario) {
		node := &commits{process: s.follower(0).process}
		at, errs := tables.New(node), make([]error, 5)
		impatient, cancel := context.WithCancel(ctx)
		defer cancel()
		s.together(len(errs), func(i int) {
			own := []context.Context{ctx, ctx, impatient, ctx, impatient}[i]
			if i == 4 { // it arrives after the series of the previous three has been proposed
				for len(node.sizes) < 2 {
					s.sleep(ms / 10)
				}
				s.hold(s.leader(), node.n, 100*ms)
				s.after(10*ms, cancel)
			}
			_, errs[i] = at.Incr(own, "t", "k", 1<<i, kv.WriteOptions{})
		})
		require.NoError(t, errors.Join(errs[0], errs[1], errs[3]))
		require.ErrorIs(t, errs[2], kv.ErrOutcomeUnknown)
		require.ErrorIs(t, errs[4], context.Canceled)
		require.NotErrorIs(t, errs[4], kv.ErrOutcomeUnknown)
		require.EqualValues(t, 0b1111, s.count("k"))
	})
}

func TestLockedKeyHoldsUpOnlyItsOwnQueue(t *testing.T) {
	t.Parallel()
	withSeries(t, 1, func(ctx context.Context, s *scenario) {
		at := s.at(0)
		long, cancel := context.WithTimeout(ctx, time.Hour)
		defer cancel()
		require.NoError(t, s.at(1).Transact(long, strong.TxOptions{}, func(tx *tables.Tx) error {
			require.NoError(t, tx.Lock("t", "k"))
			s.together(8, func(i int) {
				_, err := at.Incr(ctx, "t", []string{"k", "free"}[i%2], 1, kv.WriteOptions{})
				require.ErrorIs(t, err, []error{kv.ErrLocked, nil}[i%2])
			})
			return tx.Put("t", "k", []byte("0"))
		}))
		require.Equal(t, []int64{0, 4}, []int64{s.count("k"), s.count("free")})
	})
}

func TestSeriesEndsAtItsLimitInBytes(t *testing.T) {
	t.Parallel()
	withSeries(t, 1, func(ctx context.Context, s *scenario) {
		node := &commits{process: s.leader().process}
		queues := strong.NewQueues(strong.Client{Node: node, Shard: strong.Data}, node)
		sizes := []int{1, 400 << 10, 400 << 10, 400 << 10, 2 << 20, 1}
		s.together(len(sizes), func(i int) {
			require.NoError(t, errOf(queues.Transact(ctx, strong.QueuedCall{Do: func(tx *strong.Tx) error {
				return tx.Put(key("k"), make([]byte, sizes[i]))
			}})))
		})
		require.Equal(t, []int{1, 2, 1, 1, 1}, node.sizes)
	})
}

func TestEachCallCommitsAloneUntilEveryMemberUnderstandsSeries(t *testing.T) {
	t.Parallel()
	withNodes(t, []strong.Config{{}, {}, {Release: 1}}, func(s *scenario) {
		s.bootstrap(t.Context(), shard.Rules{}, s.nodes[0])
		require.NoError(t, s.at(0).CreateTable(t.Context(), "t", kv.TableOptions{}))
		burst := func() []int {
			s.sleep(4 * time.Second)
			node := &commits{process: s.nodes[0].process}
			at := tables.New(node)
			s.together(4, func(int) { require.NoError(t, errOf(at.Incr(t.Context(), "t", "k", 1, kv.WriteOptions{}))) })
			return node.sizes
		}
		require.Equal(t, []int{1, 1, 1, 1}, burst())
		s.nodes[2].restartWith(2)
		require.Equal(t, []int{1, 3}, burst())
		require.EqualValues(t, 8, s.count("k"))
	})
}

func TestCountsWithIdempotencyKeysAreExactUnderFaults(t *testing.T) {
	t.Parallel()
	for seed := range uint64(3) {
		withSeries(t, seed, func(ctx context.Context, s *scenario) {
			const clients, rounds = 24, 8
			stores, numbers := map[*process]*tables.Store{}, map[int64]bool{}
			s.underFaults(clients, func(client int, _ func() *tables.Store) {
				for i := 0; i < rounds; s.sleep(s.upTo(50 * ms)) {
					p := pick(s.world, s.nodes...).process
					if stores[p] == nil {
						stores[p] = tables.New(impatient{p})
					}
					once := kv.WithCallOptions(ctx, kv.CallOptions{IdempotencyKey: strconv.Itoa(client*rounds + i)})
					if counted, err := stores[p].Incr(once, "t", "k", 1, kv.WriteOptions{}); err == nil {
						numbers[counted.Number] = true
						i++
					}
				}
			})
			require.Len(t, numbers, clients*rounds)
			require.EqualValues(t, clients*rounds, s.count("k"))
		})
	}
}

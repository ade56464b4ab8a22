package sim

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/internal/strong/store"
	"github.com/kvnode/kvnode/internal/strong/tables"
	"github.com/kvnode/kvnode/kv"
)

// withTable runs a scenario with three nodes that have the table t.
func withTable(t *testing.T, seed uint64, rules shard.Rules, script func(context.Context, *scenario)) {
	t.Helper()
	w := newWorld(seed, nil)
	for range 3 {
		w.addNode(strong.Config{}).start()
	}
	w.run(func() {
		s := &scenario{w, operator{w: w}, t}
		s.bootstrap(t.Context(), rules, s.nodes[0])
		require.NoError(t, s.at(0).CreateTable(t.Context(), "t", kv.TableOptions{}))
		s.converge()
		script(t.Context(), s)
	})
	require.NoError(t, w.err, "seed %d", seed)
}

func (s *scenario) at(i int) *tables.Store { return tables.New(s.nodes[i%len(s.nodes)].process) }

func (s *scenario) fill(table string, keys ...string) {
	s.t.Helper()
	var kvs []kv.KV
	for _, key := range keys {
		kvs = append(kvs, kv.KV{Key: key})
	}
	_, err := s.at(0).Put(s.t.Context(), table, kvs, kv.WriteOptions{})
	require.NoError(s.t, err)
}

// rows counts all keys in the data shard.
func (s *scenario) rows() (n int) {
	view, _, err := s.nodes[0].client().View(s.t.Context(), strong.Read{})
	require.NoError(s.t, err)
	defer view.Close()
	require.NoError(s.t, view.Scan(s.nodes[0].status(strong.Data).Keys, store.Ascending, func(shard.Entry) bool {
		n++
		return true
	}))
	return n
}

// underFaults runs clients while links fail and nodes crash. They call random nodes, with short
// timeouts.
func (s *scenario) underFaults(clients int, do func(client int, some func() *tables.Store)) {
	faults := injector{w: s.world, allowed: []Fault{Loss, Doubling, Delay, Reordering, Cut, Crash, Pause}}
	faults.setFaultRates()
	injecting := s.spawn(faults.run)
	s.together(clients, func(i int) {
		do(i, func() *tables.Store {
			s.sleep(s.upTo(200 * ms))
			return tables.New(timeoutCaller{pick(s.world, s.nodes...).process, pick(s.world, ms, 100*ms, time.Second)})
		})
	})
	faults.end()
	s.join(injecting)
	s.sleep(2 * maxOutage)
	s.converge()
}

func TestTableIsCreatedAndDroppedOnceWhoeverAsks(t *testing.T) {
	t.Parallel()
	withTable(t, 1, shard.Rules{}, func(ctx context.Context, s *scenario) {
		errs := make([]error, 3)
		s.together(3, func(i int) {
			errs[i] = s.at(i).CreateTable(ctx, "u", kv.TableOptions{TTL: []kv.TTL{"1h", "60m", "3600"}[i]})
		})
		require.NoError(t, errors.Join(errs...))
		require.ErrorContains(t, s.at(1).CreateTable(ctx, "u", kv.TableOptions{TTL: kv.NoTTL}), "it has ttl=1h")
		s.fill("u", "k")
		first, _ := s.at(2).Table(ctx, "u")

		s.together(3, func(i int) { errs[i] = s.at(i).DropTable(ctx, "u") })
		require.ElementsMatch(t, []error{nil, kv.ErrNoTable, kv.ErrNoTable}, errs)
		require.NoError(t, s.at(1).CreateTable(ctx, "u", kv.TableOptions{}))
		second, _ := s.at(2).Table(ctx, "u")
		require.Equal(t, []any{1, 0, first.Epoch + 2}, []any{first.Keys, second.Keys, second.Epoch})

		s.net.isolate(s.nodes[0], time.Minute)
		require.ErrorIs(t, s.at(0).DropTable(ctx, "u"), kv.ErrNoQuorum)
		require.ErrorIs(t, s.at(0).CreateTable(ctx, "v", kv.TableOptions{}), kv.ErrNoQuorum)
		names, _ := s.at(1).Names(ctx)
		require.Equal(t, []string{"t", "u"}, names)
	})
}

// metaOnly is a node that stops between committing a decision and publishing it.
type metaOnly struct{ strong.Caller }

func (m metaOnly) Call(ctx context.Context, call strong.Call) strong.Reply {
	if call.Shard != strong.Meta && call.Request != nil {
		return strong.Reply{Err: kv.ErrClosed}
	}
	return m.Caller.Call(ctx, call)
}

func TestInterruptedDropIsFinishedAndLeavesOneRecord(t *testing.T) {
	t.Parallel()
	withTable(t, 1, shard.Rules{}, func(ctx context.Context, s *scenario) {
		keys := make([]string, kv.MaxBatch)
		for i := range keys {
			keys[i] = strconv.Itoa(i)
		}
		s.fill("t", keys...)
		require.ErrorIs(t, s.at(1).Transact(ctx, strong.TxOptions{}, func(tx *tables.Tx) error {
			if err := tx.Put("t", "late", nil); err != nil {
				return err
			}
			require.ErrorIs(t, tables.New(metaOnly{s.nodes[0].process}).DropTable(ctx, "t"), kv.ErrOutcomeUnknown)
			for range 4 {
				require.NoError(t, s.at(0).Tidy(ctx))
			}
			return nil
		}), kv.ErrNoTable)
		require.Equal(t, 1, s.rows())
	})
}

func TestTablesComeAndGoDuringFaultsAndNoneComesBack(t *testing.T) {
	t.Parallel()
	for seed := range testsize.Pick[uint64](3, 10) {
		withTable(t, seed, shard.Rules{}, func(ctx context.Context, s *scenario) {
			var seen, dropped uint64 // the highest epochs
			s.underFaults(4, func(client int, some func() *tables.Store) {
				for range 6 {
					_ = some().CreateTable(ctx, "t", kv.TableOptions{})
					_, _ = some().Incr(ctx, "t", strconv.Itoa(client), 1, kv.WriteOptions{})
					least := max(seen, dropped+1)
					if info, err := some().Table(ctx, "t"); err == nil {
						require.GreaterOrEqual(t, info.Epoch, least, "seed %d", seed)
						seen = max(seen, info.Epoch)
					}
					before := seen
					if err := some().DropTable(ctx, "t"); err == nil || errors.Is(err, kv.ErrNoTable) {
						dropped = max(dropped, before)
					}
					_ = some().Tidy(ctx)
				}
			})
			require.NoError(t, errors.Join(s.at(0).CreateTable(ctx, "t", kv.TableOptions{}), s.at(0).DropTable(ctx, "t"), s.at(0).Tidy(ctx)))
			require.Equal(t, 1, s.rows(), "seed %d", seed)
		})
	}
}

func TestWriteWithAnIdempotencyKeyCountsOnceDuringFaults(t *testing.T) {
	t.Parallel()
	unknown := 0
	for seed := range testsize.Pick[uint64](3, 10) {
		withTable(t, seed, shard.Rules{}, func(ctx context.Context, s *scenario) {
			var got, want []int64
			s.underFaults(4, func(client int, some func() *tables.Store) {
				for i := 0; i < 20; {
					once := kv.WithCallOptions(ctx, kv.CallOptions{IdempotencyKey: fmt.Sprint(client, i)})
					if counted, err := some().Incr(once, "t", "n", 1, kv.WriteOptions{}); err == nil {
						got, want, i = append(got, counted.Number), append(want, int64(len(want)+1)), i+1
					} else if errors.Is(err, kv.ErrOutcomeUnknown) {
						unknown++
					}
				}
			})
			require.ElementsMatch(t, want, got, "seed %d", seed)
			e, _ := s.at(0).Get(ctx, "t", "n")
			require.Equal(t, "80", string(e.Value), "seed %d", seed)
		})
	}
	require.Positive(t, unknown)
}

func TestRefusalIsKeptUnderItsIdempotencyKey(t *testing.T) {
	t.Parallel()
	withTable(t, 1, shard.Rules{}, func(ctx context.Context, s *scenario) {
		remove := func(key string) error {
			_, err := s.at(1).Delete(kv.WithCallOptions(ctx, kv.CallOptions{IdempotencyKey: "x"}), "t", []string{key}, kv.GatherOptions(kv.IfPresent()))
			return err
		}
		require.ErrorIs(t, remove("\xfe"), kv.ErrConflict)
		s.fill("t", "\xfe")
		require.ErrorIs(t, remove("\xfe"), kv.ErrConflict)
		require.ErrorIs(t, remove("\xff"), kv.ErrBadTxn)
	})
}

func TestTransactionThatOnlyReadsLeavesNoReceipt(t *testing.T) {
	t.Parallel()
	withTable(t, 1, shard.Rules{}, func(ctx context.Context, s *scenario) {
		read := kv.Txn{Then: []kv.Step{{Op: kv.OpGet, Table: "t", Key: "k"}}}
		before, err := s.at(0).Txn(ctx, read)
		require.NoError(t, err)
		after, err := s.at(0).Txn(kv.WithCallOptions(ctx, kv.CallOptions{IdempotencyKey: "x"}), read)
		require.NoError(t, err)
		require.Equal(t, before.Version, after.Version)
	})
}

func TestIncrKeepsTheExpiryTimeAndTTLUsesTheShardsClock(t *testing.T) {
	t.Parallel()
	withTable(t, 1, shard.Rules{}, func(ctx context.Context, s *scenario) {
		for _, n := range s.nodes {
			n.skew = time.Hour
		}
		end := s.now + 8*time.Second
		for i := range 100 {
			_, err := s.at(i).Incr(ctx, "t", "n", 1, kv.GatherOptions(kv.WithTTL(8*time.Second)))
			require.NoError(t, err)
		}
		s.sleep(end - s.now - time.Second)
		e, _ := s.at(1).Get(ctx, "t", "n")
		require.InDelta(t, time.Second, e.TTL, float64(50*ms))
		s.sleep(1200 * ms)
		_, err := s.at(2).Get(ctx, "t", "n")
		require.ErrorIs(t, err, kv.ErrNotFound)
	})
}

func TestWatchResumesOnAnyNodeEvenWithinATransaction(t *testing.T) {
	t.Parallel()
	withTable(t, 1, shard.Rules{ChangeLogBytes: 1000}, func(ctx context.Context, s *scenario) {
		token := kv.SinceStart
		next := func(n int) (seen string, _ error) {
			changes, err := s.at(s.rand.IntN(3)).WatchSince(ctx, "t", kv.Pattern{Key: "?"}, token)
			require.NoError(t, err)
			for c, err := range changes {
				if err != nil {
					return seen, err
				}
				if seen, token, n = seen+string(c.Mark)+c.Entry.Key+" ", c.Token, n-1; n == 0 {
					break
				}
			}
			return seen, nil
		}
		expect := func(n int, want string) {
			seen, err := next(n)
			require.NoError(t, err)
			require.Equal(t, want, seen)
		}
		s.fill("t", "a", "b")
		expect(2, "reset a ")
		expect(4, "reset a b synced ")
		s.fill("t", "c", "b", "other")
		s.fill("t", "a", "c")
		for _, want := range []string{"b ", "c ", "a ", "c ", "synced "} {
			expect(1, want)
		}
		for range 50 {
			s.fill("t", "a")
		}
		expect(5, "reset a b c synced ")

		token = kv.SinceNow
		s.spawn(func() {
			s.sleep(2 * strong.DefaultTimeout)
			require.NoError(t, s.at(0).DropTable(ctx, "t"))
		})
		_, err := next(2)
		require.ErrorIs(t, err, kv.ErrNoTable)
		require.NoError(t, s.at(0).CreateTable(ctx, "t", kv.TableOptions{}))
		expect(2, "reset synced ")
	})
}

func TestInterruptedAlterIsFinishedAndKeepsKeysAndWatchers(t *testing.T) {
	t.Parallel()
	withTable(t, 1, shard.Rules{}, func(ctx context.Context, s *scenario) {
		s.fill("t", "before")
		changes, err := s.at(1).WatchSince(ctx, "t", kv.Pattern{}, kv.SinceNow)
		require.NoError(t, err)
		require.ErrorIs(t, tables.New(metaOnly{s.nodes[0].process}).AlterTable(ctx, "t", kv.TableOptions{TTL: "1h"}), kv.ErrOutcomeUnknown)
		require.NoError(t, errors.Join(s.at(0).Tidy(ctx), s.at(0).Tidy(ctx)))
		s.fill("t", "after")
		for c, err := range changes {
			require.NoError(t, err)
			if c.Mark == "" {
				require.Equal(t, "after", c.Entry.Key)
				require.InDelta(t, time.Hour, c.Entry.TTL, float64(time.Minute))
				break
			}
		}
		before, err := s.at(2).Get(ctx, "t", "before")
		require.NoError(t, err)
		require.True(t, before.Persistent)
		require.ErrorIs(t, s.at(2).AlterTable(ctx, "t", kv.TableOptions{Type: kv.Set}), kv.ErrBadOption)
		require.NoError(t, s.at(2).DropTable(ctx, "t"))
		require.ErrorIs(t, s.at(2).AlterTable(ctx, "t", kv.TableOptions{TTL: "2h"}), kv.ErrNoTable)
	})
}

func TestSizeOfATableIsRightAfterExpiryADropASnapshotAndARecovery(t *testing.T) {
	t.Parallel()
	withTable(t, 1, shard.Rules{}, func(ctx context.Context, s *scenario) {
		has := func(at, keys int, bytes int64) {
			info, err := s.at(at).Table(ctx, "t")
			require.NoError(t, err)
			require.Equal(t, []any{keys, bytes}, []any{info.Keys, info.Bytes})
			require.NoError(t, checkSizes(ctx, s.nodes[at].client()))
		}
		s.fill("t", "a", "bb", "ccc")
		require.NoError(t, errOf(s.at(1).Put(ctx, "t", []kv.KV{{Key: "a", Value: []byte("1234")}}, kv.WriteOptions{TTL: new(time.Second)})))
		require.NoError(t, errOf(s.at(1).Delete(ctx, "t", []string{"bb", "absent"}, kv.WriteOptions{})))
		has(2, 2, 8)
		s.sleep(2 * time.Second)
		has(2, 1, 3)

		require.NoError(t, s.at(0).DropTable(ctx, "t"))
		require.NoError(t, s.at(0).CreateTable(ctx, "t", kv.TableOptions{}))
		has(0, 0, 0)
		require.NoError(t, s.at(0).Tidy(ctx))
		s.fill("t", "dddd")

		late := s.addNode(strong.Config{})
		late.start()
		s.reseat(ctx, append(s.seats, shard.Seat{Address: s.address(late)}))
		s.converge()
		has(late.index, 1, 4)

		for _, n := range s.nodes[:late.index] {
			n.crash()
		}
		s.sleep(time.Second)
		require.NoError(t, late.Call(ctx, strong.Call{Recovery: &strong.Recovery{}}).Err)
		has(late.index, 1, 4)
	})
}

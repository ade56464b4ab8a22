package member

import (
	"context"
	"log/slog"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/store"
	"github.com/kvnode/kvnode/internal/strong/tables"
	"github.com/kvnode/kvnode/kv"
)

// smallNode is a member with the smallest limit, and the table t with the key g/large.
type smallNode struct {
	*Member

	t     *testing.T // of the virtual time
	slot  *Slot
	limit *memlimit.Limit
}

const largeBytes = 1<<20 + 4<<10

// withSmallNode runs a test in virtual time, and checks that it leaves nothing reserved or tracked. A
// node with a directory has a fake disk.
func withSmallNode(t *testing.T, dir string, o kv.TableOptions, test func(smallNode)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		limit := memlimit.New(memlimit.MinBytes)
		cfg := Config{Name: "a", Dir: dir, Logger: slog.New(slog.DiscardHandler), Alarm: func(error) {}, Memory: limit}
		if dir != "" {
			cfg.openDisk = func(Config) (strong.Disk, func() error, error) {
				return &volatile{rows: store.NewMemory()}, func() error { return nil }, nil
			}
		}
		s := NewSlot(cfg)
		m, err := s.Wake()
		require.NoError(t, err)
		defer func() {
			require.NoError(t, s.Close())
			require.Equal(t, map[memlimit.Use]int64{memlimit.Requests: 0}, limit.Usage())
		}()
		require.NoError(t, m.Found(t.Context(), nil))
		require.NoError(t, m.CreateTable(t.Context(), "t", o))
		require.NoError(t, m.Set(t.Context(), "t", "g/large", make([]byte, largeBytes), kv.WriteOptions{}))
		test(smallNode{m, t, s, limit})
	})
}

func countAndRead() kv.Txn {
	return kv.Txn{Then: []kv.Step{{Op: kv.OpIncr, Table: "t", Key: "g/n", By: 1}, {Op: kv.OpGet, Table: "t", Key: "g/large"}}}
}

func tableKinds() map[string]kv.TableOptions {
	return map[string]kv.TableOptions{"unsharded": {}, "sharded": {Shards: kv.ShardPolicy{Min: 1, Max: 1, Separator: "/"}}}
}

func TestResultsStayWithinTheirBudgetAndNoWriteIsRefusedOrRepeated(t *testing.T) {
	for name, o := range tableKinds() {
		t.Run(name, func(t *testing.T) {
			withSmallNode(t, "", o, func(n smallNode) {
				t := n.t
				const numWrites = 30
				run := func(i int) error {
					_, err := n.Txn(kv.WithCallOptions(t.Context(), kv.CallOptions{IdempotencyKey: strconv.Itoa(i)}), countAndRead())
					return err
				}
				for i := range numWrites {
					require.NoError(t, run(i))
				}
				stats, err := n.ReceiptStats(t.Context())
				require.NoError(t, err)
				require.LessOrEqual(t, stats.ResultBytes, stats.BudgetBytes)
				require.EqualValues(t, numWrites-15, stats.NumOmitted, "16 MiB hold 15 of them")
				require.NoError(t, run(14))
				require.ErrorIs(t, run(15), kv.ErrNotAcknowledged)

				<-time.After(20 * time.Second)
				require.NoError(t, run(0))
				require.ErrorIs(t, run(14), kv.ErrNotAcknowledged)
				require.NoError(t, run(numWrites))
				require.NoError(t, run(numWrites), "there is room again")
				count, err := n.Get(t.Context(), "t", "g/n")
				require.NoError(t, err)
				require.Equal(t, strconv.Itoa(numWrites+1), string(count.Value))
			})
		})
	}
}

func TestSmallResultsShareTheBudgetAndTheirWritesCountOnce(t *testing.T) {
	for name, o := range tableKinds() {
		t.Run(name, func(t *testing.T) {
			withSmallNode(t, "", o, func(n smallNode) {
				t := n.t
				run := func(key string, txn kv.Txn) error {
					_, err := n.Txn(kv.WithCallOptions(t.Context(), kv.CallOptions{IdempotencyKey: key}), txn)
					return err
				}
				count := kv.Txn{Then: countAndRead().Then[:1]}
				require.NoError(t, run("early", count))
				// The large results stay just below a quarter of the budget, and the small ones exceed that.
				require.NoError(t, n.Set(t.Context(), "t", "g/large", make([]byte, 1<<20-500), kv.WriteOptions{}))
				require.NoError(t, n.Set(t.Context(), "t", "g/small", make([]byte, 200), kv.WriteOptions{}))
				for i := range 4 {
					require.NoError(t, run("large"+strconv.Itoa(i), countAndRead()))
				}
				small := countAndRead()
				small.Then[1].Key = "g/small"
				for i := range 20 {
					require.NoError(t, run(strconv.Itoa(i), small))
				}
				require.NoError(t, run("19", small))

				<-time.After(6 * time.Minute)
				require.NoError(t, run("early", count))
				require.NoError(t, run("0", small))
				require.ErrorIs(t, run("19", small), kv.ErrNotAcknowledged)
				e, err := n.Get(t.Context(), "t", "g/n")
				require.NoError(t, err)
				require.Equal(t, "25", string(e.Value))
			})
		})
	}
}

func TestCallThatCouldNotFitEvenAloneIsTooLarge(t *testing.T) {
	for name, o := range tableKinds() {
		t.Run(name, func(t *testing.T) {
			withSmallNode(t, t.TempDir(), o, func(n smallNode) {
				t := n.t
				defer n.limit.Track(memlimit.Tables, n.limit.DataShareWithReserve)()
				n.limit.Refresh()
				txn := countAndRead()
				txn.Then = slices.Repeat(txn.Then, 40)
				_, err := n.Txn(t.Context(), txn)
				require.ErrorIs(t, err, kv.ErrTxnTooLarge)
				require.NotErrorIs(t, err, kv.ErrOverloaded)
				require.Regexp(t, `at least \d+ MiB .* has \d+ MiB .* --max-memory`, err.Error())
				_, err = n.GetMany(t.Context(), "t", slices.Repeat([]string{"g/large"}, 40))
				require.ErrorIs(t, err, kv.ErrTxnTooLarge)

				var body memlimit.Account // what a server holds for the same request counts too
				defer body.Release()
				ctx, room := memlimit.WithAccount(t.Context(), &body), n.limit.Room()
				n.limit.Force(room)
				n.limit.ReleaseAfterResponse(ctx, room)
				_, err = n.Txn(ctx, countAndRead())
				require.ErrorIs(t, err, kv.ErrTxnTooLarge)
				require.ErrorIs(t, n.Set(ctx, "t", "g/n", make([]byte, largeBytes), kv.WriteOptions{}), kv.ErrTxnTooLarge)
				_, err = n.Get(ctx, "t", "g/n")
				require.ErrorIs(t, err, kv.ErrNotFound)
			})
		})
	}
}

func TestLargeReadsAndWritesAreRefusedWithoutEffectWhenThereIsNoRoom(t *testing.T) {
	for name, o := range tableKinds() {
		t.Run(name, func(t *testing.T) {
			withSmallNode(t, "", o, func(n smallNode) {
				t := n.t
				ctx, large := t.Context(), make([]byte, largeBytes)
				group := strong.TxOptions{KeyGroup: kv.KeyGroup{Table: "t", Key: "g/"}}
				calls := map[string]func(context.Context) error{
					"get":      func(ctx context.Context) error { _, err := n.Get(ctx, "t", "g/large"); return err },
					"get many": func(ctx context.Context) error { _, err := n.GetMany(ctx, "t", []string{"g/large"}); return err },
					"txn":      func(ctx context.Context) error { _, err := n.Txn(ctx, countAndRead()); return err },
					"put":      func(ctx context.Context) error { return n.Set(ctx, "t", "g/n", large, kv.WriteOptions{}) },
					"scan": func(ctx context.Context) (last error) {
						for _, err := range n.Scan(ctx, "t", kv.Query{}) {
							last = err
						}
						return last
					},
					"function that ignores the error": func(ctx context.Context) error {
						return n.Transact(ctx, group, func(tx *tables.Tx) error {
							_ = tx.Put("t", "g/other", large)
							return tx.Put("t", "g/n", nil)
						})
					},
				}
				n.limit.Force(memlimit.MinBytes)
				for name, call := range calls {
					began := time.Now()
					require.ErrorIs(t, call(ctx), kv.ErrOverloaded, name)
					require.Less(t, time.Since(began), time.Second, name)
				}
				_, err := n.Get(ctx, "t", "g/n")
				require.ErrorIs(t, err, kv.ErrNotFound)

				var account memlimit.Account
				time.AfterFunc(100*time.Millisecond, func() { n.limit.Release(memlimit.MinBytes) })
				require.NoError(t, calls["txn"](memlimit.WithAccount(ctx, &account)))
				require.Greater(t, n.limit.Usage()[memlimit.Requests], int64(largeBytes))
				account.Release()

				n.limit.Force(memlimit.MinBytes)
				defer n.limit.Release(memlimit.MinBytes)
				_, err = n.Delete(kv.WithCallOptions(ctx, kv.CallOptions{OmitPrevious: true}), "t", []string{"g/large"}, kv.WriteOptions{})
				require.NoError(t, err)
			})
		})
	}
}

func TestSessionHoldsOnlyItsLatestPartAndSurvivesARefusal(t *testing.T) {
	withSmallNode(t, "", kv.TableOptions{}, func(n smallNode) {
		t := n.t
		_, err := n.Converse(t.Context(), func(part kv.TxnPart) error {
			n.limit.Force(memlimit.MinBytes)
			_, err := part(countAndRead())
			require.ErrorIs(t, err, kv.ErrOverloaded)
			n.limit.Release(memlimit.MinBytes)
			for range 3 {
				_, err = part(countAndRead())
				require.NoError(t, err)
			}
			require.InDelta(t, largeBytes, n.limit.Usage()[memlimit.Requests], largeBytes/4)
			return nil
		})
		require.NoError(t, err)
		count, err := n.Get(t.Context(), "t", "g/n")
		require.NoError(t, err)
		require.Equal(t, "3", string(count.Value))
	})
}

func TestTablesInMemoryAreDataAndRefuseValuesWhenFull(t *testing.T) {
	for name, o := range tableKinds() {
		t.Run(name, func(t *testing.T) {
			withSmallNode(t, "", o, func(n smallNode) {
				t := n.t
				put := func() error { return n.Set(t.Context(), "t", "g/k", nil, kv.WriteOptions{}) }
				require.Greater(t, n.limit.Refresh(), int64(largeBytes))
				n.slot.NoteFullMemory([]string{"a"})
				require.ErrorIs(t, put(), kv.ErrMemoryFull)
				n.slot.NoteFullMemory(nil)

				untrack := n.limit.Track(memlimit.Tables, n.limit.DataShareWithReserve)
				n.limit.Refresh()
				require.ErrorIs(t, put(), kv.ErrMemoryFull)
				_, err := n.Delete(t.Context(), "t", []string{"g/large"}, kv.WriteOptions{})
				require.NoError(t, err)
				untrack()
				require.NoError(t, put())
			})
		})
	}
}

func TestTablesOnDiskTakeTheLargestValueWhileOtherDataAreFull(t *testing.T) {
	withSmallNode(t, t.TempDir(), kv.TableOptions{}, func(n smallNode) {
		t := n.t
		defer n.limit.Track(memlimit.Tables, n.limit.DataShare)()
		n.slot.NoteFullMemory([]string{"a"})
		require.NoError(t, n.Set(t.Context(), "t", "k", make([]byte, kv.MaxValueBytes), kv.WriteOptions{}))
		e, err := n.Get(t.Context(), "t", "k")
		require.NoError(t, err)
		require.Len(t, e.Value, kv.MaxValueBytes)
	})
}

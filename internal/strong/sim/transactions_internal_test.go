package sim

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/internal/strong/store"
	"github.com/kvnode/kvnode/internal/strong/tables"
	"github.com/kvnode/kvnode/kv"
)

func listing(t *testing.T, tx *strong.Tx, order store.Order) string {
	t.Helper()
	var all []string
	for e, err := range tx.Scan(registerTable.Span(), order) {
		require.NoError(t, err)
		all = append(all, e.Key.Name()+"="+string(e.Value))
	}
	return strings.Join(all, " ")
}

func increment(tx *strong.Tx, name string) error {
	e, _ := tx.Get(key(name))
	n, _ := strconv.Atoi(string(e.Value))
	return tx.Put(key(name), []byte(strconv.Itoa(n+1)))
}

func TestTransactionSeesItsOwnWritesAndOthersDoNot(t *testing.T) {
	t.Parallel()
	trio(t, func(s *scenario) {
		n := s.follower(0)
		s.put(n, "b", "1")
		s.put(n, "d", "1")
		name := func(e shard.Entry, err error) string {
			if errors.Is(err, kv.ErrNotFound) {
				return "-"
			}
			return e.Key.Name()
		}
		var kept *strong.Tx
		require.ErrorIs(t, s.transact(n, 0, func(tx *strong.Tx) error {
			require.NoError(t, errors.Join(
				increment(tx, "a"), increment(tx, "b"), tx.Delete(key("hello")), increment(tx, "c"), tx.Delete(key("c")),
				tx.Delete(key("e")), tx.Put(key("e"), nil), tx.Put(accountTable.Key("a"), nil),
			))
			require.ErrorIs(t, tx.Put(key(""), nil), kv.ErrBadKey)
			require.Equal(t, "a=1 b=2 d=1 e=", listing(t, tx, store.Ascending))
			require.Equal(t, "e= d=1 b=2 a=1", listing(t, tx, store.Descending))
			require.Equal(t, "aedb---", name(tx.First(registerTable))+name(tx.Last(registerTable))+name(tx.Next(key("b")))+
				name(tx.Prev(key("c")))+name(tx.Next(key("e")))+name(tx.Prev(key("a")))+name(tx.Get(key("c"))))
			require.Equal(t, "1", s.get(n, "b"))
			kept = tx
			return errAborted
		}), errAborted)
		require.Equal(t, "1", s.get(n, "b"))
		require.ErrorIs(t, increment(kept, "b"), strong.ErrTxOver)
	})
}

func TestTransactionDependsOnWhatItHasReadAndNoMore(t *testing.T) {
	t.Parallel()
	first := func(tx *strong.Tx) { _, _ = tx.First(registerTable) }
	last := func(tx *strong.Tx) { _, _ = tx.Last(registerTable) }
	inner := func(tx *strong.Tx) {
		_ = tx.Nest(func(tx *strong.Tx) error { return errors.Join(increment(tx, "inner"), errAborted) })
	}
	for _, is := range []struct {
		reads   func(*strong.Tx)
		changed string
		err     error
	}{
		{first, "a", kv.ErrConflict},
		{first, "hello", kv.ErrConflict},
		{first, "z", nil},
		{last, "a", nil},
		{last, "hello", kv.ErrConflict},
		{last, "z", kv.ErrConflict},
		{inner, "inner", kv.ErrConflict},
		{inner, "a", nil},
	} {
		for _, locks := range []bool{false, true} {
			cluster(t, 1, strong.Config{}, func(s *scenario) {
				n := s.nodes[0]
				require.Equal(t, is.err, s.transact(n, 1, func(tx *strong.Tx) error {
					is.reads(tx)
					s.put(n, is.changed, "")
					if locks {
						_ = tx.Lock(accountTable.Span())
					}
					return tx.Put(accountTable.Key("k"), nil)
				}), is.changed)
				require.Empty(t, s.get(n, "inner"))
			})
		}
	}
}

func TestHundredClientsCountToHundred(t *testing.T) {
	t.Parallel()
	trio(t, func(s *scenario) {
		s.together(100, func(i int) {
			require.NoError(t, s.transact(s.nodes[i%3], 0, func(tx *strong.Tx) error { return increment(tx, "n") }))
		})
		require.Equal(t, "100", s.get(s.nodes[0], "n"))
	})
}

func TestLongTransactionCommitsInItsFourthRunAmongShortOnes(t *testing.T) {
	t.Parallel()
	trio(t, func(s *scenario) {
		runs, isDone := 0, false
		s.together(17, func(i int) {
			for i > 0 && !isDone {
				s.put(s.nodes[i%3], strconv.Itoa(i), "v")
			}
			if i == 0 {
				require.NoError(t, s.transact(s.nodes[0], 10, func(tx *strong.Tx) error {
					runs++
					all := listing(t, tx, store.Ascending)
					s.sleep(20 * ms)
					return tx.Put(key("all"), []byte(all))
				}))
				isDone = true
			}
		})
		require.Equal(t, 4, runs)
	})
}

func TestLocksExcludeEachOther(t *testing.T) {
	t.Parallel()
	takes := map[string]func(*strong.Tx) error{
		"r":   func(tx *strong.Tx) error { return tx.RLock(key("k").Span()) },
		"w":   func(tx *strong.Tx) error { return tx.Lock(key("k").Span()) },
		"R":   func(tx *strong.Tx) error { return tx.RLock(registerTable.Span()) },
		"W":   func(tx *strong.Tx) error { return tx.Lock(registerTable.Span()) },
		"put": func(tx *strong.Tx) error { return tx.Put(key("k"), nil) },
		"far": func(tx *strong.Tx) error { return increment(tx, "k2") },
	}
	for held, allowed := range map[string]string{"r": "r R far", "w": "far", "R": "r R", "W": ""} {
		trio(t, func(s *scenario) {
			require.PanicsWithValue(t, "crash", func() {
				_ = s.transact(s.nodes[0], 1, func(tx *strong.Tx) error {
					require.NoError(t, takes[held](tx))
					var granted []string
					for asked := range strings.FieldsSeq("r w R W put far") {
						if err := s.transact(s.nodes[1], 1, takes[asked]); err == nil {
							granted = append(granted, asked)
						} else {
							require.ErrorIs(t, err, strong.ErrLocked)
						}
					}
					require.Equal(t, allowed, strings.Join(granted, " "))
					panic("crash")
				})
			})
			require.NoError(t, s.transact(s.nodes[1], 1, takes["W"]))
		})
	}
}

func TestTransactionsThatLockInOppositeOrdersBothFinish(t *testing.T) {
	t.Parallel()
	trio(t, func(s *scenario) {
		s.together(2, func(i int) {
			require.NoError(t, s.transact(s.nodes[i], 3, func(tx *strong.Tx) error {
				err := tx.Lock(nth(registerTable, i).Span())
				s.sleep(50 * ms)
				return errors.Join(err, tx.Lock(nth(registerTable, 1-i).Span()), increment(tx, "a"))
			}))
		})
		require.Equal(t, "2", s.get(s.nodes[2], "a"))
	})
}

func TestLockIsReleasedASecondAfterItsNodeGoesSilentAndItsCommitFails(t *testing.T) {
	t.Parallel()
	trio(t, func(s *scenario) {
		holder, other := s.follower(0), s.follower(1)
		require.ErrorIs(t, s.transact(holder, 1, func(tx *strong.Tx) error {
			require.NoError(t, tx.Lock(key("k").Span()))
			s.sleep(1500 * ms)
			s.net.isolate(holder, 2*time.Second)
			require.InDelta(t, 1, s.takes(func() { s.put(other, "k", "other") }).Seconds(), 0.21)
			return tx.Put(key("k"), []byte("holder"))
		}), strong.ErrLocked)
		require.Equal(t, "other", s.get(holder, "k"))
	})
}

func TestTransactionFailsAsSoonAsItExceedsItsSizeOrDeadline(t *testing.T) {
	t.Parallel()
	trio(t, func(s *scenario) {
		half, undone := make([]byte, shard.MaxBytes/2), errors.New("undone")
		require.ErrorIs(t, s.transact(s.nodes[0], 0, func(tx *strong.Tx) error {
			require.ErrorIs(t, tx.Nest(func(tx *strong.Tx) error { return errors.Join(tx.Put(key("inner"), half), undone) }), undone)
			require.NoError(t, errors.Join(tx.Put(key("a"), half), tx.Put(key("a"), half)))
			require.ErrorIs(t, tx.Put(key("b"), half), shard.ErrTooLarge)
			return nil
		}), shard.ErrTooLarge)

		s.put(s.nodes[0], "later", "")
		seen := 0
		require.ErrorIs(t, s.transact(s.nodes[0], 0, func(tx *strong.Tx) error {
			for _, err := range tx.Scan(registerTable.Span(), store.Ascending) {
				if err == nil {
					seen++
					s.sleep(strong.DefaultTimeout)
				}
			}
			return nil
		}), context.DeadlineExceeded)
		require.Equal(t, 1, seen)
	})
}

func TestScanThatWritesCommitsWithinTenRunsAmong64Clients(t *testing.T) {
	t.Parallel()
	for seed := range uint64(2) {
		withTable(t, seed, shard.Rules{}, func(ctx context.Context, s *scenario) {
			runs, isDone := 0, false
			s.together(1+64, func(i int) {
				for i > 0 && !isDone {
					_, err := s.at(i).Txn(ctx, kv.Txn{Then: []kv.Step{
						{Op: kv.OpIncr, Table: "t", Key: strconv.Itoa(s.rand.IntN(500)), By: -1},
						{Op: kv.OpIncr, Table: "t", Key: strconv.Itoa(s.rand.IntN(500)), By: 1},
					}})
					require.NoError(t, err, "seed %d", seed)
				}
				if i == 0 {
					s.sleep(20 * ms)
					require.NoError(t, s.at(0).Transact(ctx, strong.TxOptions{Attempts: 10}, func(tx *tables.Tx) error {
						runs++
						sum, err := sumOf(tx)
						require.Zero(t, sum, "seed %d", seed)
						s.sleep(20 * ms)
						return errors.Join(err, tx.Put("t", "sum", strconv.AppendInt(nil, sum, 10)))
					}), "seed %d", seed)
					isDone = true
				}
			})
			require.Greater(t, runs, 1, "seed %d: the clients were in its way", seed)
		})
	}
}

func sumOf(tx *tables.Tx) (sum int64, _ error) {
	for e, err := range tx.Scan("t", kv.Query{}) {
		n, unreadable := e.Number()
		if err := errors.Join(err, unreadable); err != nil {
			return 0, err
		}
		sum += n
	}
	return sum, nil
}

package systemtest_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// openingBalance is the initial balance of each account.
const openingBalance = 100

func account(i int) string { return fmt.Sprintf("account:%08d", i) }

// openBank returns three voters with data directories, and a context for calls that take long.
func openBank(b *testing.B, accounts int) (context.Context, *voters) {
	b.Helper()
	ctx, cancel := context.WithTimeout(b.Context(), time.Hour)
	b.Cleanup(cancel)
	l, err := kvnode.OpenLab(ctx, []string{"a", "b", "c"}, func(c *kvnode.Config) { c.DataDir = b.TempDir() })
	require.NoError(b, err)
	b.Cleanup(func() { require.NoError(b, l.Close(context.WithoutCancel(ctx))) })
	v := &voters{nodes: []*kvnode.Node{l.Node("a"), l.Node("b"), l.Node("c")}}
	require.NoError(b, createBank(ctx, v.at(0)))
	for from := 0; from < accounts; from += kv.MaxBatch {
		require.NoError(b, v.at(0).Transact(ctx, func(tx *kvnode.Tx) (err error) {
			for i := from; err == nil && i < min(from+kv.MaxBatch, accounts); i++ {
				err = tx.Put("bank", account(i), []byte(strconv.Itoa(openingBalance)))
			}
			return err
		}))
	}
	return ctx, v
}

// The reads are linearizable, and go to the three nodes in turn.
func BenchmarkStrongOrderAtAMillionKeys(b *testing.B) {
	const accounts = 1_000_000
	ctx, v := openBank(b, accounts)
	finds := func(i, want int, find func(*kvnode.Tx) (kv.Entry, error)) error {
		return v.at(i).Transact(ctx, func(tx *kvnode.Tx) error {
			e, err := find(tx)
			require.Equal(b, account(want), e.Key)
			return err
		})
	}
	median(b, "first", func(i int) error {
		return finds(i, 0, func(tx *kvnode.Tx) (kv.Entry, error) { return tx.First("bank") })
	})
	median(b, "next", func(i int) error {
		at := rand.IntN(accounts - 1)
		return finds(i, at+1, func(tx *kvnode.Tx) (kv.Entry, error) { return tx.Next("bank", account(at)) })
	})
	var clients []*rest.Client
	for _, n := range v.nodes {
		clients = append(clients, must(rest.NewClient(n.HTTPAddr())))
	}
	median(b, "scan of 10 over HTTP", func(i int) error {
		page, err := clients[i%len(clients)].ScanPage(ctx, "bank", kv.Query{From: account(rand.IntN(accounts - 10)), Limit: 10})
		if err == nil && len(page.Entries) != 10 {
			return fmt.Errorf("the page has %d entries", len(page.Entries))
		}
		return err
	})
}

func median(b *testing.B, name string, do func(i int) error) {
	b.Helper()
	b.Run(name, func(b *testing.B) {
		var times []time.Duration
		for b.Loop() {
			began := time.Now()
			require.NoError(b, do(len(times)))
			times = append(times, time.Since(began))
		}
		slices.Sort(times)
		b.ReportMetric(float64(times[len(times)/2].Microseconds()), "median-µs")
	})
}

func BenchmarkStrongFoldBeside64Clients(b *testing.B) {
	const accounts = 100_000
	ctx, v := openBank(b, accounts)
	var isDone atomic.Bool
	ended := make(chan error, 1)
	go func() {
		ended <- atOnce(64, func(i int) (err error) {
			for err == nil && !isDone.Load() {
				err = errOf(v.at(i).Txn(ctx, kv.Txn{Then: []kv.Step{
					{Op: kv.OpIncr, Table: "bank", Key: account(rand.IntN(accounts)), By: -1},
					{Op: kv.OpIncr, Table: "bank", Key: account(rand.IntN(accounts)), By: 1},
				}}))
			}
			return err
		})
	}()
	defer func() {
		isDone.Store(true)
		require.NoError(b, <-ended)
	}()
	most := 0
	for i := 0; b.Loop(); i++ {
		runs := 0
		require.NoError(b, v.at(i).Transact(ctx, func(tx *kvnode.Tx) error {
			runs++
			return sumAndTransfer(tx, accounts*openingBalance)
		}, kvnode.Attempts(10)))
		most = max(most, runs)
	}
	b.ReportMetric(float64(most), "most-runs")
}

// sumAndTransfer checks the sum of all accounts, and moves 1 from one account to another.
func sumAndTransfer(tx *kvnode.Tx, want int64) error {
	var sum int64
	for e, err := range tx.Scan("bank", kv.Query{}) {
		if err != nil {
			return err
		}
		sum += must(e.Number())
	}
	if sum != want {
		return fmt.Errorf("the accounts add up to %d, not %d", sum, want)
	}
	return errors.Join(errOf(tx.Incr("bank", account(0), -1)), errOf(tx.Incr("bank", account(1), 1)))
}

// BenchmarkStrongHotKey alternates between clients that put their own keys and clients that all
// increment one key, and reports the ratio of the two rates. Any error, and any sum that is not
// exact, fails it.
func BenchmarkStrongHotKey(b *testing.B) {
	for _, load := range []struct{ clients, nodes int }{{1, 1}, {64, 1}, {64, 3}, {256, 3}} {
		b.Run(fmt.Sprintf("clients=%d/nodes=%d", load.clients, load.nodes), func(b *testing.B) {
			_, v := openBank(b, 0)
			var puts, incrs throughput
			for b.Loop() {
				puts.measure(b, load.clients, func(ctx context.Context, i int) error {
					return v.at(i%load.nodes).Set(ctx, "bank", strconv.Itoa(i), []byte("1"))
				})
				incrs.measure(b, load.clients, func(ctx context.Context, i int) error {
					return errOf(v.at(i%load.nodes).Incr(ctx, "bank", "hot", 1))
				})
			}
			require.Equal(b, incrs.calls.Load(), must(must(v.at(0).Get(b.Context(), "bank", "hot")).Number()))
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(puts.rate(), "puts/s")
			b.ReportMetric(incrs.rate(), "incrs/s")
			b.ReportMetric(incrs.rate()/puts.rate(), "incrs/put")
		})
	}
}

// throughput accumulates calls and the time that they took.
type throughput struct {
	calls atomic.Int64
	took  time.Duration
}

// measure lets each client call in a loop for half a second, with the default timeout.
func (t *throughput) measure(b *testing.B, clients int, call func(ctx context.Context, client int) error) {
	b.Helper()
	ctx, began := b.Context(), time.Now()
	require.NoError(b, atOnce(clients, func(i int) (err error) {
		for err == nil && time.Since(began) < time.Second/2 {
			err = call(ctx, i)
			t.calls.Add(1)
		}
		return err
	}))
	t.took += time.Since(began)
}

func (t *throughput) rate() float64 { return float64(t.calls.Load()) / t.took.Seconds() }

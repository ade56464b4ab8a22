package engine_test

import (
	"errors"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
)

// think waits between a client's read and its write, for a time that differs among clients.
func think(client int) { <-time.After(time.Duration(client%7) * 10 * time.Millisecond) }

func isStored(err error) bool { return err == nil || errors.Is(err, kv.ErrNotAcknowledged) }

func TestManyClientsOfOneKeyLoseNoEdit(t *testing.T) {
	testsize.SkipUnlessFullOrRace(t)
	for _, clients := range testsize.UnderRace([]int{150}, []int{6, 150}) { // 150 would exceed the limit on siblings without settling
		synctest.Test(t, func(t *testing.T) {
			c := openSums(t, kv.TableOptions{})
			c.Net().SetFaults(bus.Faults{Delay: time.Millisecond, Jitter: 20 * time.Millisecond, Drop: 0.02})
			var acked atomic.Int64
			var clientsDone sync.WaitGroup
			for i := range clients {
				nodes := []*enginetest.Node{c.Node(c.Names()[i%3]), c.Node(c.Names()[i/3%3])}
				clientsDone.Go(func() {
					for round := range 1500 / clients {
						read, err := nodes[0].Get(t.Context(), "carts", "k")
						if err != nil || read.State == kv.Failed {
							t.Errorf("get: %v %s", err, read.Reason)
							return
						}
						think(i)
						ctx := identified(t.Context(), strconv.Itoa(i)+"/"+strconv.Itoa(round), 0)
						err = tryPut(ctx, nodes[1], "k", plus(read, 1), kv.WithContext(read.Context))
						if isStored(err) {
							acked.Add(1)
						} else if !errors.Is(err, kv.ErrStaleContext) {
							t.Errorf("put: %v", err)
						}
					}
				})
			}
			c.Pass(2 * time.Second)
			c.Net().Cut([]string{"a"}, []string{"b", "c"})
			c.Pass(8 * time.Second)
			c.Net().Heal()
			clientsDone.Wait()
			c.Converge()
			require.Greater(t, acked.Load(), int64(600), "only writes across the split are refused")
			everywhere(t, c, "k", strconv.Itoa(10+int(acked.Load())))
		})
	}
}

func TestClientsThatReadAtOneNodeAndPutAtAnotherLoseNoEdit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		clients, rounds := 18, testsize.Pick(10, 60)
		c := openSums(t, kv.TableOptions{})
		c.Net().SetFaults(bus.Faults{Delay: time.Millisecond, Jitter: 20 * time.Millisecond, Drop: 0.02})
		var clientsDone sync.WaitGroup
		for i := range clients {
			from, to := c.Node(c.Names()[i%3]), c.Node(c.Names()[i/3%3])
			clientsDone.Go(func() {
				for range rounds {
					read, err := from.Get(t.Context(), "carts", "k")
					think(i)
					if err = errors.Join(err, tryPut(t.Context(), to, "k", plus(read, 1), kv.WithContext(read.Context))); !isStored(err) {
						t.Errorf("edit: %v", err)
					}
				}
			})
		}
		clientsDone.Wait()
		c.Converge()
		everywhere(t, c, "k", strconv.Itoa(10+clients*rounds))
	})
}

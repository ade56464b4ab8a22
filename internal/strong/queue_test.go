package strong_test

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/kv"
)

func TestQueuedCallsOfGoroutinesCountExactlyWhileSomeAreCancelled(t *testing.T) {
	t.Parallel()
	ctx, a := longContext(t), boot(t, "a", t.TempDir())
	require.NoError(t, a.node.Call(ctx, strong.Call{Birth: &strong.Bootstrap{}}).Err)
	queues := strong.NewQueues(a.Client, nil)
	incr := func(ctx context.Context, meanwhile func()) (n int, err error) {
		_, err = queues.Transact(ctx, strong.QueuedCall{Queue: "n", Do: func(tx *strong.Tx) error {
			meanwhile()
			e, _ := tx.Get(accounts.Key("n"))
			n, _ = strconv.Atoi(string(e.Value))
			return tx.Put(accounts.Key("n"), []byte(strconv.Itoa(n+1)))
		}})
		return n, err
	}
	var clients sync.WaitGroup
	var applied, unknown atomic.Int64
	var seen sync.Map
	for client := range 32 {
		clients.Go(func() {
			for range 5 {
				own, cancel := context.WithCancel(ctx)
				n, err := incr(own, []func(){cancel, func() {}}[min(client%4, 1)])
				switch cancel(); {
				case err == nil:
					if _, isRepeated := seen.LoadOrStore(n, true); isRepeated {
						t.Errorf("two calls have counted from %d", n)
					}
					applied.Add(1)
				case client%4 != 0:
					t.Errorf("a call that was not cancelled has failed: %v", err)
				case errors.Is(err, kv.ErrOutcomeUnknown):
					unknown.Add(1)
				}
			}
		})
	}
	clients.Wait()
	n, err := incr(ctx, func() {})
	require.NoError(t, err)
	require.GreaterOrEqual(t, int64(n), applied.Load())
	require.LessOrEqual(t, int64(n), applied.Load()+unknown.Load())
}

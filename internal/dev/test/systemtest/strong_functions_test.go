package systemtest_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/kv"
)

// functionCluster is three voters with the strong table bank and the plugin f.
type functionCluster struct {
	lab     *kvnode.Lab
	names   []string
	configs []kvnode.Config
	nodes   [3]atomic.Pointer[kvnode.Node]
	log     func() string
}

func (c *functionCluster) at(i int) *kvnode.Node { return c.nodes[i%len(c.nodes)].Load() }

func (c *functionCluster) call(ctx context.Context, at int, key, arg string) (string, error) {
	result, err := c.at(at).CallCommand(ctx, "bank", kv.FunctionCall{Plugin: "f", Keys: []string{key}, Arg: []byte(arg)})
	return string(result.Reply), err
}

// leader waits until a node knows a leader other than the excluded one, and returns its index.
func (c *functionCluster) leader(t *testing.T, at, excluded int) int {
	t.Helper()
	indexOf := func(s kvnode.Status) int { return slices.Index(c.names, s.Consistent.Leader) }
	return indexOf(awaitStatus(t, c.at(at), func(s kvnode.Status) bool {
		return s.Consistent != nil && indexOf(s) >= 0 && indexOf(s) != excluded
	}))
}

func TestCommandsUnderLoadOverRealNodes(t *testing.T) {
	testsize.SkipUnlessFullOrRace(t) // the short size calls functions at three nodes without load
	t.Parallel()
	ctx, c := testContext(t), &functionCluster{names: []string{"a", "b", "c"}}
	logger, log := captureLog()
	c.log, c.lab = log, lab(t, func(cfg *kvnode.Config) {
		cfg.DataDir, cfg.Logger = t.TempDir(), logger
		c.configs = append(c.configs, *cfg)
	}, c.names...)
	for i, name := range c.names {
		c.nodes[i].Store(c.lab.Node(name))
	}
	require.NoError(t, createBank(ctx, c.at(0)))
	must(c.at(0).InstallPlugin(ctx, "f", must(os.ReadFile(inRepo("testdata/modules/functions.wasm"))), kvnode.Limits{}))
	for i := range c.nodes {
		retryUntil(t, nil, func() error { return errOf(c.call(ctx, i, "k", "keep")) })
	}
	t.Run("256 clients on one key get no error and an exact sum", c.shareOneKey)
	t.Run("endless loops cause no election", c.loop)
	t.Run("sums are exact while leaders stop and calls time out", c.countOnce)
}

func (c *functionCluster) shareOneKey(t *testing.T) {
	const clients = 256
	ctx, rounds := testContext(t), testsize.Pick(2, 20)
	var sums sync.Map
	require.NoError(t, atOnce(clients, func(i int) error {
		for range rounds {
			sum, err := c.call(ctx, i, "hot", "add 1")
			if err != nil {
				return err
			}
			if _, isRepeated := sums.LoadOrStore(sum, true); isRepeated {
				return fmt.Errorf("two calls have counted to %s", sum)
			}
		}
		return nil
	}))
	require.Equal(t, strconv.Itoa(clients*rounds), string(must(c.at(1).Get(ctx, "bank", "hot")).Value))
}

// loop needs only one of several rounds without an election, because a busy machine can cause one
// too. Loops that held up Raft would cause one in every round.
func (c *functionCluster) loop(t *testing.T) {
	ctx, elections := testContext(t), func() int { return strings.Count(c.log(), string(shard.Elected)) }
	require.Positive(t, elections(), "the log does not show elections")
	for range 5 {
		leader, before := c.leader(t, 0, -1), elections()
		var traps atomic.Int64
		require.NoError(t, atOnce(64, func(i int) error {
			for range testsize.Pick(1, 4) {
				if _, err := c.call(ctx, leader, "loop"+strconv.Itoa(i), "loop"); errors.Is(err, kv.ErrTrapped) {
					traps.Add(1)
				} else if !errors.Is(err, kv.ErrOverloaded) {
					return errors.Join(errors.New("an endless loop was not a trap"), err)
				}
			}
			return nil
		}))
		require.Positive(t, traps.Load())
		if elections() == before {
			return
		}
	}
	require.Fail(t, "every round of endless loops has caused an election")
}

func (c *functionCluster) countOnce(t *testing.T) {
	const numKeys = 4
	ctx, cancel := context.WithCancel(testContext(t))
	var (
		clients sync.WaitGroup
		isOver  atomic.Bool
		counts  [numKeys]atomic.Int64
		sums    sync.Map
	)
	defer clients.Wait()
	defer cancel()
	for i := range testsize.Pick(100, 1000) {
		clients.Go(func() {
			for n, key := 0, strconv.Itoa(i%numKeys); n == 0 || !isOver.Load(); n++ {
				sum, err := c.addOnce(ctx, i+n, key, fmt.Sprint(i, n))
				if _, isRepeated := sums.LoadOrStore(key+" "+sum, true); err != nil || isRepeated {
					t.Errorf("client %d got an error, or a sum that another call got too: %q, %v", i, sum, err)
					return
				}
				counts[i%numKeys].Add(1)
			}
		})
	}
	for range testsize.Pick(1, 3) {
		before := counts[0].Load()
		await(t, func() bool { return counts[0].Load() > before })
		c.replaceLeader(t)
	}
	isOver.Store(true)
	clients.Wait()
	for key := range counts {
		require.Equal(t, counts[key].Load(), must(must(c.at(key).Get(ctx, "bank", strconv.Itoa(key))).Number()))
	}
}

// addOnce adds 1 to a key, trying one node after the other. Its first timeouts are so short that
// calls give up while they wait or commit.
func (c *functionCluster) addOnce(ctx context.Context, at int, key, id string) (string, error) {
	ctx = kv.WithCallOptions(ctx, kv.CallOptions{IdempotencyKey: id})
	for timeout := time.Duration(1+at%20) * time.Millisecond; ; timeout = min(4*timeout, 5*time.Second) {
		short, cancel := context.WithTimeout(ctx, timeout)
		sum, err := c.call(short, at, key, "add 1")
		if cancel(); err == nil {
			return sum, nil
		}
		select {
		case <-ctx.Done():
			return "", err
		case <-time.After(50 * time.Millisecond):
			at++
		}
	}
}

// replaceLeader cuts the leader off, so that it cannot hand over, and restarts it once the others
// have elected another.
func (c *functionCluster) replaceLeader(t *testing.T) {
	t.Helper()
	old := c.leader(t, 0, -1)
	c.lab.Cut(c.names[old:old+1], slices.Delete(slices.Clone(c.names), old, old+1))
	c.leader(t, old+1, old)
	c.lab.Heal()
	closeNode(t, c.at(old))
	c.nodes[old].Store(open(t, c.configs[old]))
}

package registry_test

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/node/registry"
	"github.com/kvnode/kvnode/kv"
)

// cluster connects registries. A replica that is asked to move goes to the core with the fewest.
type cluster struct {
	mu              sync.Mutex // guards all fields, and those of the cores
	cores           []*core
	requests, sends int
	sentBytes       int
	lastReport      string
}

type core struct {
	*cluster
	registry *registry.Registry
	member   kv.Member
	replicas []kv.ReadReplica
	devices  []kv.ReadReplica
	receive  func(string, int, []byte)
	isCut    bool
	portErr  error
}

func newCluster(t *testing.T, counts ...int) *cluster {
	t.Helper()
	all := new(cluster)
	all.mu.Lock() // the first registries run while the others are added
	defer all.mu.Unlock()
	for i, n := range counts {
		name := strconv.Itoa(i)
		c := &core{cluster: all, member: kv.Member{
			Name: name, HTTP: name, Connected: true, Ready: true, Incarnation: clock.ActorFrom([clock.ActorSize]byte{byte(i + 1)}),
		}}
		for j := range n {
			c.replicas = append(c.replicas, kv.ReadReplica{Name: fmt.Sprintf("r%d.%d", i, j)})
		}
		c.registry = registry.New(registry.Config{Core: name, Publisher: c, Members: c.members, OpenPort: func() (registry.Port, error) { return c, c.portErr }})
		all.cores = append(all.cores, c)
		go c.registry.Run(t.Context().Done())
	}
	return all
}

// after lets time pass, and then calls do with the lock held.
func (all *cluster) after(d time.Duration, do func()) {
	<-time.After(d)
	synctest.Wait()
	all.mu.Lock()
	defer all.mu.Unlock()
	do()
}

func (c *core) members() (members []kv.Member) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i, other := range c.cores {
		members = append(members, other.member)
		members[i].Self = other == c
	}
	return members
}

func (c *core) Replicas() []kv.ReadReplica {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.replicas)
}

func (c *core) AskToMove() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.requests++
	if to := slices.MinFunc(c.cores, func(a, b *core) int { return len(a.replicas) - len(b.replicas) }); len(to.replicas)+1 < len(c.replicas) {
		to.replicas, c.replicas = append(to.replicas, c.replicas[0]), c.replicas[1:]
	}
}

func (c *core) Listen(receive func(string, int, []byte)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.receive = receive
}

func (c *core) Broadcast(lane int, payload []byte) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.sentBytes += len(payload)
	c.sends, c.lastReport = c.sends+1, string(payload)
	for _, other := range c.cores {
		if other != c && other.receive != nil && !c.isCut {
			other.receive(c.member.Incarnation.String(), lane, payload)
		}
	}
	return nil
}

func (c *core) list(t *testing.T) (lines []string) {
	t.Helper()
	replicas, err := c.registry.Replicas(t.Context())
	require.NoError(t, err)
	for _, r := range replicas {
		lines = append(lines, r.Name+" at "+r.Core)
	}
	return lines
}

func TestReplicasAreSpreadEvenlyAndThenLeftAlone(t *testing.T) {
	for _, counts := range [][]int{{5}, {2, 0}, {3, 3, 0}, {2, 1, 0}, {2, 2, 2, 0}, {30, 0, 1}} {
		synctest.Test(t, func(t *testing.T) {
			all := newCluster(t, counts...)
			all.after(30*time.Second, func() { all.requests = 0 })
			all.after(10*time.Second, func() {
				for i, c := range all.cores {
					counts[i] = len(c.replicas)
				}
				require.LessOrEqual(t, slices.Max(counts)-slices.Min(counts), 1, counts)
				require.Zero(t, all.requests, counts)
			})
		})
	}
}

func TestNoReplicaIsSentToACoreThatCannotServeIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := newCluster(t, 9, 0, 0, 0)
		all.after(0, func() {
			all.cores[1].member.HTTP = ""
			all.cores[2].member.Ready, all.cores[3].member.Connected = false, false
		})
		all.after(10*time.Second, func() { require.Zero(t, all.requests) })
	})
}

func TestListHasEachReplicaOnceUntilItsCoreStopsReporting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := newCluster(t, 0, 1, 1)
		a, b, c := all.cores[0], all.cores[1], all.cores[2]
		require.Equal(t, []string{"r1.0 at 1", "r2.0 at 2"}, a.list(t), "the first list waits for the reports")
		all.after(0, func() { a.replicas, b.isCut, c.isCut = b.replicas, true, true })
		require.Equal(t, []string{"r1.0 at 0", "r2.0 at 2"}, a.list(t))
		<-time.After(3 * time.Second)
		require.Equal(t, []string{"r1.0 at 0"}, a.list(t))
	})
}

func TestCoreSendsNothingOnceItsLastReplicaHasLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := newCluster(t, 1, 0)
		all.after(time.Second, func() {
			require.Equal(t, "\x01"+`[{"name":"r0.0","started":"0001-01-01T00:00:00Z","core":"0","state":"","tables":null,"lag":0,"silence_ns":0}]`, all.lastReport)
			all.cores[0].replicas = nil
		})
		all.after(time.Minute, func() {
			require.Equal(t, 2, all.sends)
			require.Nil(t, all.cores[1].receive, "its port is never needed")
		})
	})
}

func TestListFailsWithoutThePort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 0).cores[0]
		c.portErr = errors.New("maximum connections exceeded")
		_, err := c.registry.Replicas(t.Context())
		require.ErrorIs(t, err, c.portErr)
	})
}

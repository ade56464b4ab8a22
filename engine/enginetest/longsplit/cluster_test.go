package longsplit_test

import (
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
)

const (
	day      = 24 * time.Hour
	sixWeeks = 42 * day
	// sweep exceeds the time between two searches for members to forget.
	sweep = 11 * time.Second
)

type option = func(*engine.Config)

func disposable(cfg *engine.Config) { cfg.Disposable = true }

func inSite(site string) option { return func(cfg *engine.Config) { cfg.Site = site } }

// cluster is an enginetest.Cluster whose clocks can skip time.
type cluster struct {
	*enginetest.Cluster

	t       *testing.T
	skipped atomic.Int64
	disks   map[string]*enginetest.Disk
}

func play(t *testing.T, history func(t *testing.T, c *cluster)) {
	t.Helper()
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		history(t, &cluster{Cluster: enginetest.NewCluster(t, 1), t: t, disks: map[string]*enginetest.Disk{}})
	})
}

func (c *cluster) now() time.Time { return time.Now().Add(time.Duration(c.skipped.Load())) }

// withData gives a node the disk that it had before, or an empty one.
func (c *cluster) withData(cfg *engine.Config) {
	if c.disks[cfg.Name] == nil {
		c.disks[cfg.Name] = &enginetest.Disk{}
	}
	c.disks[cfg.Name].Use(cfg)
}

// start starts nodes, whose names are separated by spaces, and waits until they are ready.
func (c *cluster) start(names string, options ...option) {
	c.t.Helper()
	for name := range strings.FieldsSeq(names) {
		n := c.Start(name, append(options, func(cfg *engine.Config) { cfg.Now = c.now })...)
		require.NoError(c.t, n.AwaitReady(c.t.Context()))
	}
}

// cut splits the network, and waits until the nodes have noticed.
func (c *cluster) cut(side, otherSide string) {
	c.Net().Cut(strings.Fields(side), strings.Fields(otherSide))
	c.Pass(2 * time.Second)
}

// skip moves all clocks ahead, and lets the nodes act on it.
func (c *cluster) skip(d time.Duration) {
	c.skipped.Add(int64(d))
	c.Pass(sweep)
}

// skipThreeWeeks skips in steps, so that whatever one timer sets off can start the next.
func (c *cluster) skipThreeWeeks() {
	for range 3 {
		c.skip(7 * day)
	}
}

func (c *cluster) skipSixWeeks() {
	c.skipThreeWeeks()
	c.skipThreeWeeks()
}

// heal ends a split, and returns the nodes that had to restart for that.
func (c *cluster) heal() (restarted []string) {
	c.t.Helper()
	c.Net().Heal()
	for range 30 {
		c.Pass(250 * time.Millisecond)
		for _, name := range c.Names() {
			if len(c.Node(name).Ended()) > 0 {
				c.Restarted(name)
				restarted = append(restarted, name)
			}
		}
	}
	c.Converge()
	slices.Sort(restarted)
	return slices.Compact(restarted)
}

func (c *cluster) members(at string) []kv.Member {
	c.t.Helper()
	members, err := c.Node(at).Members(c.t.Context())
	require.NoError(c.t, err)
	return members
}

// requireKnown expects a node to list exactly these members.
func (c *cluster) requireKnown(at, want string) {
	c.t.Helper()
	var names []string
	for _, m := range c.members(at) {
		names = append(names, m.Name)
	}
	require.Equal(c.t, want, strings.Join(names, " "), "the members at %s", at)
}

func (c *cluster) create(table string, o kv.TableOptions) {
	c.t.Helper()
	_, err := c.Node("a").CreateTable(c.t.Context(), table, o)
	require.NoError(c.t, err)
}

func (c *cluster) put(at, table, key, value string, options ...kv.WriteOption) {
	c.t.Helper()
	_, err := c.Node(at).Put(c.t.Context(), table, []kv.KV{{Key: key, Value: []byte(value)}}, options...)
	require.NoError(c.t, err)
}

func (c *cluster) remove(at, table, key string) {
	c.t.Helper()
	_, err := c.Node(at).Delete(c.t.Context(), table, []string{key})
	require.NoError(c.t, err)
}

package engine_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/internal/base/caller"
	"github.com/kvnode/kvnode/kv"
)

// separateClusters are three clusters of two nodes that began apart. In the first two, k is 101 and 11, and has a schema.
type separateClusters struct {
	*enginetest.Cluster

	ab, cd, ef []string
}

func openSeparateClusters(t *testing.T) separateClusters {
	t.Helper()
	c := separateClusters{openForgetting(t, []string{"a", "b"}), []string{"a", "b"}, []string{"c", "d"}, []string{"e", "f"}}
	c.connectOnly(nil)
	c.StartAll(c.cd...)
	create(t, c.Node("c"), "carts", "sum")
	put(t, c.Node("c"), "carts", "k", "10")
	c.StartAll(c.ef...)
	create(t, c.Node("e"), "carts", "sum")
	put(t, c.Node("e"), "carts", "other", "1")
	c.Pass(5 * time.Second)
	for _, name := range []string{"a", "c"} {
		setSchema(t, c.Node(name), notNegative)
		add(t, c.Node(name), 1)
	}
	c.Pass(5 * time.Second)
	return c
}

// connectOnly cuts all links between the clusters, except that from the first to another one.
func (c separateClusters) connectOnly(other []string) {
	c.Net().Heal()
	c.Net().Cut(c.cd, c.ef)
	for _, names := range [][]string{c.cd, c.ef} {
		if other == nil || names[0] != other[0] {
			c.Net().Cut(c.ab, names)
		}
	}
}

// meetBriefly connects the first two clusters over a slow link, for too short a time to settle k.
func (c separateClusters) meetBriefly(d time.Duration) {
	c.Net().SetFaults(bus.Faults{Delay: 100 * time.Millisecond})
	c.connectOnly(c.cd)
	c.Pass(d)
	c.connectOnly(nil)
	c.Net().SetFaults(bus.Faults{})
	c.Pass(time.Second)
}

func TestSaveCountsOnceIfTwoClustersHaveEachRebasedAnAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openSeparateClusters(t)
		c.meetBriefly(700 * time.Millisecond)
		isFirst := func(o *kv.WriteOptions) { o.Internal.Save = caller.FirstSave }
		_, err := trySave(identified(t.Context(), "once", 0), c.Node("a"), kv.Entry{Key: "k"}, -5, kv.WithAck(kv.AckLocal), isFirst)
		require.NoError(t, err)
		_, err = trySave(identified(t.Context(), "once", time.Second), c.Node("c"), kv.Entry{Key: "k"}, -5, kv.WithAck(kv.AckLocal))
		require.NoError(t, err)
		c.Pass(time.Second)

		healRestarting(c.Cluster)
		require.Equal(t, "107", string(get(t, c.Node("a"), "k").Value))
	})
}

func TestClustersAreToldApartAfterAFurtherMeeting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openSeparateClusters(t)
		c.meetBriefly(1100 * time.Millisecond)
		origins, _ := engine.Lineage(c.Node("a").Engine)
		require.Len(t, origins, 2, "the catalogues have merged")
		c.connectOnly(c.ef)
		c.Pass(3 * time.Second)

		healRestarting(c.Cluster)
		require.Equal(t, "112", string(get(t, c.Node("a"), "k").Value))
	})
}

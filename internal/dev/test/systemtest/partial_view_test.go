package systemtest_test

import (
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
)

func TestNodesNameTheMissingLinksIfNoneReachesAllOthers(t *testing.T) {
	testsize.SkipUnlessFull(t)
	t.Parallel()
	registry := prometheus.NewRegistry()
	logger, logged := captureLog()
	l := lab(t, func(c *kvnode.Config) {
		if c.Name == "a" {
			c.Metrics, c.Logger = registry, logger
		}
	}, "a", "b", "c", "d")
	l.Cut([]string{"a"}, []string{"c"})
	l.Cut([]string{"b"}, []string{"d"})
	client := clientOf(t, l.Node("a"))
	await(t, func() bool {
		s := must(client.Status(t.Context()))
		return s.NotAtomic && len(s.MissingLinks) == 2
	})
	families := gather(t, registry)
	require.Zero(t, valueOf(families["kvnode_conditions_atomic"]))
	require.Equal(t, []float64{0, 1}, []float64{valueOf(families["kvnode_link_missing"], "b"), valueOf(families["kvnode_link_missing"], "c")})
	await(t, func() bool { return strings.Contains(logged(), "conditions and counters are not atomic") })
	require.Contains(t, logged(), "a and c")

	l.Heal()
	awaitStatus(t, l.Node("a"), func(s kvnode.Status) bool { return !s.NotAtomic && len(s.MissingLinks) == 0 })
}

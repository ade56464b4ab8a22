package sim

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// Nothing is written after the copy is made, and one of the nodes has no replica. So only the count of
// starts can reveal every copy; no leader misses entries in its log.
func TestCopiedStoreOfShardsIsRefused(t *testing.T) {
	t.Parallel()
	const nodes = 4
	for i := range nodes {
		withShards(t, nodes, func(_ context.Context, s *shardScenario) {
			n := s.cluster.all[i].shards
			n.crash()
			backup := n.disk.synced()
			s.sleep(3 * time.Second) // its host starts it again, and the others note that start
			n.crash()
			n.disk.Memory, n.disk.isCopy = backup, true
			require.True(t, s.within(10*time.Second, func() bool { return !n.disk.isCopy }), "%s keeps running", n)
		})
	}
}

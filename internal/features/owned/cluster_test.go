package owned_test

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/features/owned"
	"github.com/kvnode/kvnode/kv"
)

// Core b sees three other cores and a replica come and go at random.
func TestCleanupDeletesOnlyAfterAWholeGracePeriod(t *testing.T) {
	t.Parallel()
	const grace = 3
	random, owners := rand.New(rand.NewPCG(1, 0)), []string{"a", "b", "c", "d", "r"}
	isUp, numStepsDue, numGone := map[string]bool{"b": true}, map[string]int{}, 0
	var cleanup owned.Cleanup
	for now := range time.Duration(5000) {
		if name := owners[random.IntN(len(owners))]; name != "b" && random.IntN(3) == 0 {
			isUp[name] = !isUp[name]
		}
		cluster := owned.Cluster{Replicas: []owned.Replica{{Name: "r", Silence: time.Minute}}}
		for _, name := range owners[:4] {
			cluster.Members = append(cluster.Members, kv.Member{Name: name, Self: name == "b", Connected: isUp[name], Ready: isUp[name]})
		}
		if isUp["r"] {
			cluster.Replicas[0].Silence = time.Second
		}
		gone := cleanup.Step(now, grace, cluster, owners)
		for _, name := range owners {
			if numStepsDue[name]++; isUp[name] || isUp["a"] || !isUp["c"] || !isUp["d"] {
				numStepsDue[name] = 0
			}
			require.Equal(t, numStepsDue[name] > grace, slices.Contains(gone, name), "%s at step %d", name, now)
		}
		numGone += len(gone)
	}
	require.Positive(t, numGone)
}

func TestNameBelongsToTheCoreOrTheLaterReplica(t *testing.T) {
	t.Parallel()
	cluster := owned.Cluster{
		Members:  []kv.Member{{Name: "up", Connected: true}, {Name: "down"}},
		Replicas: []owned.Replica{{Name: "r", Started: 5}, {Name: "r", Started: 9, Silence: time.Minute}},
	}
	for header, want := range map[string]error{
		"up; started=7": kv.ErrNameTaken, "r; started=4": kv.ErrNameTaken, "r": kv.ErrNameTaken,
		"down": nil, "r; started=5": nil, "r; started=6": nil,
	} {
		claim, ok := owned.ParseClaim(header)
		require.True(t, ok, header)
		require.ErrorIs(t, cluster.CheckClaim(claim), want, header)
	}
	for _, header := range []string{"", "a/b", "r; started=", "r; other=1"} {
		_, ok := owned.ParseClaim(header)
		require.False(t, ok, header)
	}
}

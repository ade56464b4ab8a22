package feed_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/sync/feed"
)

func TestOnlyASurvivorOrALaterRestoreSupersedesTheKnownMembers(t *testing.T) {
	// A cluster has a member for each letter, and reaches those in lower case.
	cluster := func(members string, restoredAt uint64, origins ...uint64) *feed.Cluster {
		c := &feed.Cluster{Name: "shop", Lineage: feed.Lineage{Origins: origins, RestoredAt: restoredAt}}
		for _, letter := range members {
			c.Cores = append(c.Cores, feed.Core{Name: string(letter | 0x20), IsReached: letter >= 'a'})
		}
		return c
	}
	known, otherName := cluster("abc", 5, 1), cluster("xyz", 6, 2)
	otherName.Name = "staging"
	for what, c := range map[string]*feed.Cluster{
		"the others were forgotten": cluster("a", 5, 1),
		"and replaced":              cluster("ade", 5, 1),
		"it has merged since":       cluster("a", 5, 2, 1),
		"restored on new machines":  cluster("xyz", 6, 2),
		"restored on one old one":   cluster("a", 6, 2),
	} {
		require.True(t, c.Supersedes(known, time.UnixMilli(5)), what)
	}
	for what, c := range map[string]*feed.Cluster{
		"restarted empty":                    cluster("a", 0, 2),
		"new machines before the restore":    cluster("xyz", 0, 2),
		"nobody was forgotten":               cluster("aBC", 5, 1),
		"a minority of the new members":      cluster("aDE", 5, 1),
		"a minority of a restored cluster":   cluster("xYZ", 6, 2),
		"the other side of a long split":     cluster("d", 5, 1),
		"the cluster from before a restore":  cluster("xyz", 4, 2),
		"a core without a lineage":           cluster("a", 0),
		"a restored cluster of another name": otherName,
	} {
		require.False(t, c.Supersedes(known, time.UnixMilli(5)), what)
	}

	lastHeard := time.Date(2026, time.March, 1, 12, 0, 0, 0, time.UTC)
	for later, want := range map[time.Duration]bool{time.Hour: true, -30 * time.Second: true, -2 * time.Minute: false, -720 * time.Hour: false} {
		restored := cluster("xyz", uint64(lastHeard.Add(later).UnixMilli()), 2)
		require.Equal(t, want, restored.Supersedes(cluster("abc", 0, 1), lastHeard), "restored %s after it was last heard", later)
	}
}

package quota_test

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/users/issuer"
	"github.com/kvnode/kvnode/internal/users/quota"
)

func rulesOf(t *testing.T, grants ...string) *quota.Rules {
	t.Helper()
	rules := &quota.Rules{}
	for _, grant := range grants {
		template, err := issuer.ParseTemplate(grant)
		require.NoError(t, err)
		rules.Grants = append(rules.Grants, quota.Grant{Template: template})
	}
	return rules
}

func TestAKeyCountsOnceForEachOfItsPrefixes(t *testing.T) {
	rules := rulesOf(t, "n*:org/{admin_of}/", "notes:org/{owner_of}/", "notes:org/{org}/{sub}/", "notes", "other:x/")
	l := quota.NewLedger(rules.Of("notes"))
	for _, key := range []string{"org/7/a%7C1/k", "org/7/plan", "org/7", "org//k", "org/7.5/k", "x/k"} {
		l.Add(key, quota.Size{Stored: 1})
	}
	got := map[string]int64{}
	l.Each(func(prefix string, size quota.Size) { got[prefix] = size.Stored })
	require.Equal(t, map[string]int64{"": 6, "org/7/": 2, "org/7/a%7C1/": 1}, got)
	owner, _ := rules.Owner("notes", "org/7/anna/k")
	require.Equal(t, "org/7/anna/", owner)
}

func TestGarbageCountsUntilACollectionHasBegunAfterIt(t *testing.T) {
	l := quota.NewLedger(rulesOf(t, "t:{sub}/").Grants)
	for minute := range int64(100) {
		l.AddGarbage("anna/photo", 1, time.Unix(60*minute, 0))
	}
	l.ReleaseGarbage(time.Unix(600, 0))
	require.Equal(t, quota.Size{Retained: 90, Chunks: 90}, l.Size("anna/"))
	l.ReleaseGarbage(time.Unix(6000, 0))
	require.Zero(t, l.Bytes())
}

func TestTheChunksOfFailedUploadsCountOnce(t *testing.T) {
	l := quota.NewLedger(rulesOf(t, "t:{sub}/").Grants)
	fail := func(value []byte, isComplete bool, second int64) int64 {
		u := l.BeginUpload()
		for piece := range slices.Chunk(value, 70_000+int(second)) {
			u.Add(piece, false)
		}
		u.Add(nil, isComplete)
		u.Fail("anna/photo", time.Unix(second, 0))
		return l.Size("anna/").Retained
	}
	photo := make([]byte, 3<<20+5000)
	require.EqualValues(t, 0, fail(photo[:500_000], false, 1))
	require.EqualValues(t, 2<<20, fail(photo[:2500_000], false, 2))
	require.EqualValues(t, len(photo), fail(photo, true, 3))
	require.EqualValues(t, len(photo), fail(photo[:1<<20], false, 10))
	require.EqualValues(t, len(photo)+4096, fail([]byte("another"), true, 4))
	l.ReleaseGarbage(time.Unix(5, 0))
	require.Equal(t, quota.Size{Retained: 1 << 20, Chunks: 1 << 20}, l.Size("anna/"))
	l.ReleaseGarbage(time.Unix(11, 0))
	require.Zero(t, l.Bytes())
}

func TestGreedyPrefixesLeaveRoomForASmallOneAndForOtherUsers(t *testing.T) {
	room := quota.Room{Capacity: 256 << 20}
	for i := range 1000 {
		room.Used += min(room.Allowance(0), 16<<20)
		if i == 50 {
			require.Greater(t, room.Allowance(0), int64(100<<10))
		}
	}
	require.LessOrEqual(t, room.Percent(), int64(90))
}

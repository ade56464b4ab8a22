package replica_test

import (
	"math/rand/v2"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/replica"
)

func newTagging() *replica.Replica {
	return replica.New(clock.ActorFrom([clock.ActorSize]byte{1}), replica.Options{HasTags: true})
}

func stampOfWrite(t *testing.T, r *replica.Replica, n int, now time.Time, tag replica.Tag) clock.Timestamp {
	t.Helper()
	w, err := r.Write(replica.Write{Key: "k", Value: []byte(strconv.Itoa(n)), Now: clock.TimestampOf(now), Tag: tag})
	require.NoError(t, err)
	return w.Versions[0].Stamp
}

func TestTimestampsAscendAndHaveTheTagsOfTheirWrites(t *testing.T) {
	r, random, now := newTagging(), rand.New(rand.NewPCG(1, 2)), time.Unix(1e9, 0)
	var last clock.Timestamp
	for n := range 5000 {
		tag := []replica.Tag{0, 0, 1, 2, replica.MaxTag}[random.IntN(5)]
		if n > 4000 { // enough to run out of untagged timestamps
			tag = 0
		} else if n%50 == 0 {
			now = now.Add(time.Millisecond)
		}
		stamp := stampOfWrite(t, r, n, now, tag)
		require.Greater(t, stamp, last)
		require.Equal(t, tag, replica.TagOf(stamp))
		require.Equal(t, now.UTC(), stamp.Time())
		last = stamp
	}
}

func TestTagsAreGivenUpBeforeTimestampsRunFarAhead(t *testing.T) {
	r, now := newTagging(), time.Unix(1e9, 0)
	var stamp clock.Timestamp
	for n := range 7000 {
		stamp = stampOfWrite(t, r, n, now, 1)
	}
	require.Zero(t, replica.TagOf(stamp))
	require.WithinDuration(t, now, stamp.Time(), 101*time.Millisecond)
	require.EqualValues(t, 1, replica.TagOf(stampOfWrite(t, r, 0, now.Add(time.Second), 1)))
	require.EqualValues(t, 1, replica.TagOf(stampOfWrite(t, r, 1, now.Add(-time.Hour), 1)), "after the clock was set back")
}

func TestVersionThatGetsAnotherDotLosesItsTag(t *testing.T) {
	now := time.Unix(1e9, 0)
	stamp, other := stampOfWrite(t, newTagging(), 0, now, 7), newTagging()
	other.Bring("k", []replica.Version{{Stamp: stamp, Value: []byte("v")}})
	require.Zero(t, replica.TagOf(other.Get("k")[0].Stamp))
	require.Equal(t, now.UTC(), other.Get("k")[0].Stamp.Time())
}

func TestVersionsThatLoseTheirTagsKeepTheirOrder(t *testing.T) {
	now, r := time.Unix(1e9, 0), newTagging()
	r.Bring("k", []replica.Version{
		{Stamp: stampOfWrite(t, newTagging(), 0, now, 9), Value: []byte("newer")},
		{Stamp: stampOfWrite(t, newTagging(), 0, now, 7), Value: []byte("older")},
	})
	require.Equal(t, "newer", string(replica.Canonical(r.Get("k"))[1].Value))
}

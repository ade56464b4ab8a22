package replica_test

import (
	"maps"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/replica"
)

// onDay returns a time by the number of its day. The tests write between days 1,000 and 1,010.
func onDay(n int) time.Time { return time.Unix(int64(n)*24*60*60, 0).UTC() }

func instantOnDay(n int) replica.Instant { return replica.InstantOf(onDay(n).UnixMilli()) }

func openThreeWay(b byte) *replica.Replica {
	r := replica.New(actor(b), replica.Options{HasTags: true})
	r.SetThreeWay(true)
	return r
}

// putOnDay writes the key "k" without a context.
func putOnDay(t *testing.T, r *replica.Replica, value string, day int) replica.Written {
	t.Helper()
	return write(t, r, replica.Write{Key: "k", Value: []byte(value), Now: clock.TimestampOf(onDay(day))})
}

// offlineEdit returns an edit of what an earlier write has left, which arrives on day 1010.
func offlineEdit(read replica.Written, value string, made int) replica.Write {
	const arrives = 1010
	parent := read.Versions[0]
	for _, v := range read.Versions {
		if v.Dot == read.Dot {
			parent = v
		}
	}
	return replica.Write{
		Key: "k", Value: []byte(value), Context: read.Context, Now: clock.TimestampOf(onDay(arrives)), EditTime: instantOnDay(made),
		IsPartial: len(read.Versions) > 1, Edit: &merge.Edit{Read: merge.FullRead, Parents: []clock.Dot{parent.Dot}, Base: merge.Value{Bytes: parent.Value}},
	}
}

// requireNewest checks that a plan in which the newer side wins, and the canonical order, agree on a value.
func requireNewest(t *testing.T, r *replica.Replica, want string) {
	t.Helper()
	versions := replica.Canonical(r.Get("k"))
	require.Equal(t, want, string(versions[len(versions)-1].Value))
	plan, err := r.PlanMerge("k", versions)
	require.NoError(t, err)
	result, err := plan.Run(merge.Rules{}, func(older, newer, _ merge.Version, _ merge.Stamps) (merge.Value, error) {
		require.LessOrEqual(t, older.Time(), newer.Time())
		return newer.Value, nil
	})
	require.NoError(t, err)
	require.Equal(t, want, string(result.Bytes))
}

func TestEditTimeDecidesWhichVersionIsNewest(t *testing.T) {
	for name, c := range map[string]struct {
		made  int
		wants string
	}{
		"a week ago":      {1003, "online"},
		"this morning":    {1009, "offline"},
		"a year too low":  {1009 - 365, "online"},
		"a year too high": {1003 + 365, "offline"},
	} {
		t.Run(name, func(t *testing.T) {
			a, b := openThreeWay(1), openThreeWay(2)
			read := putOnDay(t, a, "base", 1000)
			putOnDay(t, a, "online", 1008)
			edit := offlineEdit(read, "offline", c.made)
			edit.Ends = instantOnDay(2000)
			write(t, a, edit)
			receive(t, b, drain(t, a))
			for _, r := range []*replica.Replica{a, b} {
				requireNewest(t, r, c.wants)
				require.Equal(t, c.wants == "offline", replica.ExpireWithNewest.ExpiryOf(r.Get("k")) == edit.Ends)
				stored := r.Get("k")[1]
				require.Equal(t, onDay(1010), stored.Stamp.Time())
				require.WithinRange(t, stored.Time().Time(), onDay(1000).Add(time.Millisecond), onDay(1010))
			}
		})
	}
}

func TestEditIsNewerThanWhatItHasRead(t *testing.T) {
	a, b := openThreeWay(1), openThreeWay(2)
	read := putOnDay(t, a, "base", 1000)
	putOnDay(t, a, "online", 1002)
	first := write(t, a, offlineEdit(read, "first", 1005))
	write(t, a, offlineEdit(first, "after the clock was set back", 640))
	receive(t, b, drain(t, a))
	requireNewest(t, a, "after the clock was set back")
	requireNewest(t, b, "after the clock was set back")
}

func TestRecordOfAReplacedEditKeepsItsEditTime(t *testing.T) {
	a, b := openThreeWay(1), openThreeWay(2)
	read := putOnDay(t, a, "base", 1000)
	putOnDay(t, a, "online", 1008)
	first := write(t, a, offlineEdit(read, "first", 1003))
	write(t, a, offlineEdit(first, "second", 1004))
	receive(t, b, drain(t, a))
	requireNewest(t, b, "online")
}

func TestEditTimeIsStoredWithASoleVersion(t *testing.T) {
	for name, ends := range map[string]replica.Instant{"that expires": instantOnDay(2000), "that does not": {}} {
		t.Run(name, func(t *testing.T) {
			r := openThreeWay(1)
			r.BeginKeeping()
			edit := offlineEdit(putOnDay(t, r, "base", 1000), "offline", 1003)
			edit.Ends, edit.Tag = ends, 7
			write(t, r, edit)
			batch, _ := r.Keep(nil)
			restored, damage := replica.Restore(actor(1), replica.Options{}, batch.State, maps.All(map[string][]byte{"k": batch.Objects[0].Object}))
			require.NoError(t, damage)
			v := restored.Get("k")[0]
			require.Equal(t, "offline", string(v.Value))
			require.Equal(t, ends, v.Ends)
			require.Equal(t, onDay(1003), v.Time().Time())
			require.Equal(t, replica.Tag(7), replica.TagOf(v.Time()))
		})
	}
}

func TestNewTombstoneIsNoNewerThanTheDelete(t *testing.T) {
	for made, wants := range map[int]string{1003: "", 1007: "offline"} {
		r := openThreeWay(1)
		read := putOnDay(t, r, "base", 1000)
		write(t, r, replica.Write{Key: "k", Delete: true, Visible: true, Now: clock.TimestampOf(onDay(1005))})
		edit := offlineEdit(read, "offline", made)
		edit.Visible = true
		write(t, r, edit)
		requireNewest(t, r, wants)
	}
}

package registry_test

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/node/registry"
	"github.com/kvnode/kvnode/internal/sync/feed/replicapage"
	"github.com/kvnode/kvnode/kv"
)

// writers implements push.Writers. It is sorted.
type writers []push.Writer

func (all writers) Len() int { return len(all) }

func (all writers) CountBefore(t time.Time) int {
	return len(slices.DeleteFunc(slices.Clone(all), func(w push.Writer) bool { return !w.LastWrite.Before(t) }))
}

func (all writers) Find(user string, id push.DeviceID) (push.Writer, bool) {
	if i := slices.IndexFunc(all, func(w push.Writer) bool { return w.User == user && w.Device == id }); i >= 0 {
		return all[i], true
	}
	return push.Writer{}, false
}

func (all writers) Ascend(from push.DeviceID, yield func(push.Writer) bool) {
	for _, w := range all {
		if bytes.Compare(w.Device[:], from[:]) >= 0 && !yield(w) {
			return
		}
	}
}

func TestDeviceWithReceiptsIsListedAlthoughNoCoreHasHeardIt(t *testing.T) {
	t.Parallel()
	now, known, unknown := time.Date(2030, 1, 2, 0, 0, 0, 0, time.UTC), push.DeviceID{1}, push.DeviceID{2}
	listed := registry.WithReceipts([]kv.ReadReplica{{Name: "edge"}, heard("shop", known.String(), kv.ReadReplicaFollowing, 0)},
		writers{{User: "shop", Device: known, Receipts: 2}, {User: "other", Device: unknown, Receipts: 4, LastWrite: now.Add(-time.Hour)}}, now)
	require.Len(t, listed, 3)
	require.Equal(t, 2, listed[1].Device.Receipts)
	require.Equal(t, kv.ReadReplica{
		User: "other", State: kv.ReadReplicaOffline, Tables: []string{}, Silence: time.Hour,
		Device: &kv.DeviceInfo{ID: unknown.String(), LastHeard: now.Add(-time.Hour), Receipts: 4},
	}, listed[2])
}

func TestPagesHaveEveryRowOnce(t *testing.T) {
	t.Parallel()
	all := writers{
		{User: "d", Device: push.DeviceID{1}},
		{User: "b", Device: push.DeviceID{2}},
		{User: "e", Device: push.DeviceID{3}},
		{User: "f", Device: push.DeviceID{3}},
		{User: "g", Device: push.DeviceID{4}},
		{User: "h", Device: push.DeviceID{5}},
	}
	reported := func() []kv.ReadReplica {
		b, c := heard("b", push.DeviceID{2}.String(), kv.ReadReplicaFollowing, 0), heard("c", "", kv.ReadReplicaOffline, 0)
		b.Core, c.Core = "x", "x"
		return []kv.ReadReplica{b, c, {Name: "edge", User: "a"}}
	}
	for limit := 1; limit <= 9; limit++ {
		users, q := []byte{}, kv.ReadReplicaQuery{Limit: limit}
		for isLast := false; !isLast; {
			after, _, err := replicapage.Parse(q)
			require.NoError(t, err)
			page, err := replicapage.Cut(registry.WithReceiptsForPage(reported(), all, time.Now(), after, limit), q)
			require.NoError(t, err)
			require.NotEmpty(t, page.Replicas)
			require.LessOrEqual(t, len(page.Replicas), limit+1, "only e and f are never separated")
			for _, r := range page.Replicas {
				users = append(users, r.User...)
			}
			q.After, isLast = page.Next, page.Next == ""
		}
		require.Equal(t, "abcdefgh", string(users), "limit %d", limit)
	}
	for _, q := range []kv.ReadReplicaQuery{{Limit: -1}, {After: "?"}, {After: "AAAA"}} {
		_, err := replicapage.Cut(reported(), q)
		require.ErrorIs(t, err, kv.ErrBadOption)
	}
}

// reporter is a publisher that reports its devices once.
type reporter struct {
	registry.Publisher

	devices []kv.ReadReplica
}

func (r *reporter) Devices() (devices []kv.ReadReplica) {
	devices, r.devices = r.devices, nil
	return devices
}

func TestTotalsCountEachDeviceOnceUntilItIsForgotten(t *testing.T) {
	t.Parallel()
	now, id := time.Now(), push.DeviceID{1}
	away, gone := heard("away", "", kv.ReadReplicaOffline, 2), heard("gone", "", kv.ReadReplicaOffline, 5)
	away.Device.LastHeard, gone.Device.LastHeard = now.Add(-2*time.Hour), now.Add(-48*time.Hour)
	publisher := &reporter{devices: []kv.ReadReplica{heard("shop", id.String(), kv.ReadReplicaFollowing, 1), away, gone}}
	r := registry.New(registry.Config{Publisher: publisher, ForgetAfter: 24 * time.Hour})
	written := writers{{User: "shop", Device: id, LastWrite: now.Add(-5 * time.Hour)}, {User: "other", Device: id, LastWrite: now.Add(-5 * time.Hour)}}
	require.Equal(t, registry.Totals{
		ByState: map[kv.ReadReplicaState]registry.StateTotals{kv.ReadReplicaFollowing: {Devices: 1, Writes: 1}, kv.ReadReplicaOffline: {Devices: 2, Writes: 2}},
		Unheard: []int{2, 1},
	}, r.Totals(written, now, []time.Duration{time.Hour, 3 * time.Hour}))
}

// BenchmarkTotalsOfAFullList measures the part of a node's metrics that concerns the devices that were heard.
func BenchmarkTotalsOfAFullList(b *testing.B) {
	c := &reporter{}
	for i := range 100_000 {
		id := push.DeviceID{byte(i), byte(i >> 8), byte(i >> 16)}.String()
		c.devices = append(c.devices, heard(id, id, kv.ReadReplicaOffline, 0))
	}
	r := registry.New(registry.Config{Publisher: c})
	require.NotEmpty(b, r.Devices())
	for b.Loop() {
		r.Totals(writers{}, time.Now(), []time.Duration{time.Hour})
	}
}

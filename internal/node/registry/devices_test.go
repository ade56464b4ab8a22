package registry_test

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
)

// Devices reports one that is offline only once, as a publisher does.
func (c *core) Devices() []kv.ReadReplica {
	c.mu.Lock()
	defer c.mu.Unlock()
	all := slices.Clone(c.devices)
	c.devices = slices.DeleteFunc(c.devices, func(r kv.ReadReplica) bool { return r.State == kv.ReadReplicaOffline })
	return all
}

// heard returns a device that has just synced.
func heard(name, id string, state kv.ReadReplicaState, pending int) kv.ReadReplica {
	return kv.ReadReplica{
		Name: name, User: name, State: state, Tables: []string{"prices", "stock"},
		Device: &kv.DeviceInfo{ID: id, LastHeard: time.Now(), Pending: &kv.PendingSummary{Writes: pending}},
	}
}

// requireDevices lets time pass, and then expects one list at all the cores.
func requireDevices(t *testing.T, cores []*core, after time.Duration, want ...string) {
	t.Helper()
	cores[0].after(after, func() {})
	for _, c := range cores {
		replicas, err := c.registry.Replicas(t.Context())
		require.NoError(t, err)
		var lines []string
		for _, r := range replicas {
			lines = append(lines, fmt.Sprintf("%s %s at %s with %d", r.Name, r.State, r.Core, r.Device.Pending.Writes))
		}
		require.Equal(t, want, lines, "at core %s", c.member.Name)
	}
}

func TestDeviceIsListedOnceAtEveryCoreWhileItMovesRestartsAndLeaves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := newCluster(t, 0, 0, 0)
		a, b := all.cores[0], all.cores[1]
		all.after(0, func() { a.devices = []kv.ReadReplica{heard("shop", "", kv.ReadReplicaFollowing, 0)} })
		requireDevices(t, all.cores, 10*time.Second, "shop following at 0 with 0")

		all.after(0, func() { b.devices = []kv.ReadReplica{heard("shop", "id", kv.ReadReplicaFollowing, 3)} })
		requireDevices(t, all.cores, 2*time.Second, "shop following at 1 with 3")
		all.after(0, func() { a.devices[0].State = kv.ReadReplicaOffline }) // the feed that it has left ends late
		requireDevices(t, all.cores, 2*time.Second, "shop following at 1 with 3")

		lastHeard := time.Now()
		all.after(0, func() {
			b.devices[0].State, a.devices = kv.ReadReplicaOffline, []kv.ReadReplica{heard("shop", "id", kv.ReadReplicaOffline, 7)}
			a.devices[0].Started = lastHeard
		})
		requireDevices(t, all.cores, time.Hour, "shop offline at 0 with 7")
		for _, c := range all.cores {
			require.WithinDuration(t, lastHeard, c.registry.Devices()[0].Device.LastHeard, 0)
		}
		all.after(0, func() { require.Zero(t, all.requests) })
	})
}

func TestCoreThatMissedUpdatesCatchesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := newCluster(t, 0, 0)
		a := all.cores[0]
		all.after(0, func() { a.devices = []kv.ReadReplica{heard("shop", "id", kv.ReadReplicaFollowing, 1)} })
		requireDevices(t, all.cores, 5*time.Second, "shop following at 0 with 1")
		for i, cut := range []time.Duration{time.Second, 10 * time.Second} {
			all.after(0, func() { a.isCut, a.devices[0] = true, heard("shop", "id", kv.ReadReplicaFollowing, 2+i) })
			requireDevices(t, all.cores[1:], cut, []string{"shop following at 0 with 1", "shop offline at 0 with 2"}[i])
			all.after(0, func() { a.isCut = false })
			requireDevices(t, all.cores, 4*time.Second, fmt.Sprint("shop following at 0 with ", 2+i))
		}
	})
}

func TestDevicesCostOnlyAsMuchAsTheyAreHeardAndAreNotBalanced(t *testing.T) {
	const numDevices, interval = 1000, 30
	synctest.Test(t, func(t *testing.T) {
		all := newCluster(t, 0, 0)
		a := all.cores[0]
		all.after(0, func() {
			for i := range numDevices {
				a.devices = append(a.devices, heard(fmt.Sprint("shop", i), fmt.Sprintf("%032x", i), kv.ReadReplicaFollowing, 0))
			}
		})
		all.after(3*time.Second, func() { all.sentBytes = 0 })
		for second := range interval {
			all.after(time.Second, func() {
				for i := second; i < numDevices; i += interval {
					info := *a.devices[i].Device
					info.LastHeard, a.devices[i].Device = time.Now(), &info
				}
			})
		}
		all.after(0, func() {
			t.Log("bytes per second:", all.sentBytes/interval)
			require.Less(t, all.sentBytes, 400*numDevices)
			require.Zero(t, all.requests)
			require.NotEqual(t, "\x01", all.lastReport[:1], "earlier releases would balance the devices in a report")
		})
		require.Len(t, all.cores[1].list(t), numDevices)
	})
}

func TestDevicesThatWereHeardLongestAgoAreForgottenBeyondTheBound(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		all := newCluster(t, 0)
		a, large := all.cores[0], []string{strings.Repeat("x", 1<<20)}
		for i := range 20 {
			all.after(time.Second, func() {
				a.devices = append(a.devices, heard(fmt.Sprintf("shop%02d", i), "id", kv.ReadReplicaOffline, 0))
				a.devices[len(a.devices)-1].Tables = large
			})
		}
		listed := a.list(t)
		require.Len(t, listed, 15)
		require.Equal(t, "shop05 at 0", listed[0])
	})
}

func TestOnlyTheLatestDevicesOfAnEndUserAreListed(t *testing.T) {
	for user, want := range map[string]int{"app:anna": 100, "tills": 150} {
		synctest.Test(t, func(t *testing.T) {
			all := newCluster(t, 0)
			a := all.cores[0]
			all.after(time.Second, func() {
				for i := range 150 {
					device := heard(fmt.Sprint("phone", i), strconv.Itoa(i), kv.ReadReplicaOffline, 0)
					device.User = user
					a.devices = append(a.devices, device)
				}
			})
			require.Len(t, a.list(t), want, user)
		})
	}
}

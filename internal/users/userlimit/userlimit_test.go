package userlimit_test

import (
	"errors"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/internal/users/userlimit"
)

func user(name string) userlimit.User {
	return userlimit.User{Name: name, Limits: access.Limits{RequestsPerSecond: 10, Streams: 2, NewDevicesPerDay: 2, CPUPercent: 10, ValueBytes: 1 << 20}}
}

// inBubble runs a test with a fake clock.
func inBubble(t *testing.T, test func(t *testing.T, users *userlimit.Users, storage *userlimit.Storage)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		var users userlimit.Users
		var storage userlimit.Storage
		defer users.Close()
		defer storage.Close()
		test(t, &users, &storage)
	})
}

func pass(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

func waitOf(t *testing.T, err error) time.Duration {
	t.Helper()
	require.ErrorIs(t, err, access.ErrTooManyRequests)
	throttled, _ := errors.AsType[*userlimit.ThrottledError](err)
	return throttled.Wait
}

func TestDebtsKeepAUserToTheRate(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, users *userlimit.Users, _ *userlimit.Storage) {
		t.Helper()
		for range 50 {
			require.NoError(t, users.Count(user("anna")))
		}
		require.Equal(t, time.Second, waitOf(t, users.Count(user("anna"))))
		require.NoError(t, users.Count(user("ben")))

		users.CountMore(user("ben"), 1000)
		users.ChargeCPU(user("ben"), 10*time.Second)
		require.Equal(t, 96*time.Second, waitOf(t, users.Count(user("ben"))))
		require.Equal(t, 71*time.Second, waitOf(t, users.CheckCPU(user("ben"))))
		pass(70 * time.Second) // a sweep must not forgive them
		require.Error(t, users.Count(user("ben")))
		require.Error(t, users.CheckCPU(user("ben")))
		pass(26 * time.Second)
		require.NoError(t, errors.Join(users.Count(user("ben")), users.CheckCPU(user("ben"))))
	})
}

func TestAFeedDoesNotPostponeALargeRequestForEver(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, users *userlimit.Users, _ *userlimit.Storage) {
		t.Helper()
		_, err := users.Begin(user("anna"), true, 199)
		require.NoError(t, err)
		first, err := users.Begin(user("anna"), false, 100)
		require.NoError(t, err)
		require.NoError(t, first.Cover(1<<30))
		for _, isStream := range []bool{false, true} {
			_, err = users.Begin(user("anna"), isStream, 1<<30)
			require.ErrorIs(t, err, access.ErrTooManyRequests, "only one at a time")
		}
		first.End()
		_, err = users.Begin(user("anna"), false, 1<<30)
		require.NoError(t, err)
	})
}

func TestOpenRequestsAreLimited(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, users *userlimit.Users, _ *userlimit.Storage) {
		t.Helper()
		for _, c := range []struct {
			isStream  bool
			bodyBytes int64
			admitted  int
		}{{true, 0, 2}, {false, 0, 10}, {false, user("").MaxBodyBytes(), 4}, {false, 1 << 30, 1}} {
			var tickets []userlimit.Ticket
			for range c.admitted {
				ticket, err := users.Begin(user("anna"), c.isStream, c.bodyBytes)
				require.NoError(t, err)
				tickets = append(tickets, ticket)
			}
			pass(time.Hour)
			_, err := users.Begin(user("anna"), c.isStream, c.bodyBytes)
			require.ErrorIs(t, err, access.ErrTooManyRequests)
			for _, ticket := range tickets {
				ticket.End()
			}
		}
	})
}

func TestNewDevicesAreLimitedForADay(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, users *userlimit.Users, _ *userlimit.Storage) {
		t.Helper()
		for _, id := range []byte{1, 1, 2, 1} {
			require.NoError(t, users.CountDevice(user("anna"), [16]byte{id}))
		}
		pass(23 * time.Hour)
		require.ErrorContains(t, users.CountDevice(user("anna"), [16]byte{3}), "new_devices_per_day")
		pass(time.Hour)
		require.NoError(t, users.CountDevice(user("anna"), [16]byte{3}))
	})
}

func TestAPrefixIsMeasuredOnlyWhenItMatters(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, _ *userlimit.Users, storage *userlimit.Storage) {
		t.Helper()
		const limit = 1600
		p := userlimit.Prefix{Table: "t", Prefix: "a/"}
		require.False(t, storage.NeedsMeasuring(p, 100, limit))
		_, fits := storage.Reserve(p, 100, limit)
		require.True(t, fits)
		require.True(t, storage.NeedsMeasuring(p, 1, limit), "a write in progress counts")
		storage.Finish(p, 100, 100)
		require.True(t, storage.NeedsMeasuring(p, 1, limit))

		storage.SetMeasured(p, 2000)
		require.False(t, storage.NeedsMeasuring(p, 1, limit))
		used, fits := storage.Reserve(p, 1, limit)
		require.False(t, fits)
		require.EqualValues(t, 2000, used)
		_, fits = storage.Reserve(p, 0, limit)
		require.True(t, fits)
		pass(time.Second)
		require.True(t, storage.NeedsMeasuring(p, 1, limit), "another node may have deleted keys")
		storage.Finish(p, 0, -500)
		_, fits = storage.Reserve(p, 100, limit)
		require.True(t, fits)
	})
}

func TestManyUsersAreBoundedAndThenForgotten(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, users *userlimit.Users, storage *userlimit.Storage) {
		t.Helper()
		for i := range 100_000 {
			_ = users.CountDevice(user(strconv.Itoa(i)), [16]byte{})
			storage.SetMeasured(userlimit.Prefix{Table: "t", Prefix: strconv.Itoa(i)}, 1)
		}
		require.InDelta(t, 16<<20, users.Bytes(), 1000)
		require.InDelta(t, 16<<20, storage.Bytes(), 1000)
		users.Close() // to sweep them all each minute would take this test too long
		storage.Close()
		require.NoError(t, users.CountDevice(user("anna"), [16]byte{}))
		storage.SetMeasured(userlimit.Prefix{Table: "t"}, 1)
		pass(24*time.Hour + time.Minute)
		require.Zero(t, users.Bytes()+storage.Bytes())
	})
}

func TestABusyNodeHoldsEachUserToAFairShare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		users := userlimit.Users{Shared: func() (int64, int64) { return 30, 1 << 20 }}
		defer users.Close()
		begin := func(name string, size int64, want error) *userlimit.Ticket {
			ticket, err := users.Begin(userlimit.User{Name: name, Limits: access.Limits{RequestsPerSecond: 100, ValueBytes: 1 << 20}}, false, size)
			require.ErrorIs(t, err, want)
			return &ticket
		}
		held := begin("eve", 2<<20, nil)
		begin("eve", 1<<20, access.ErrTooManyRequests)
		begin("eve", 1000, nil)
		begin("anna", 3<<20, nil).End()
		begin("anna", 1<<20, access.ErrTooManyRequests)
		<-time.After(2 * time.Second)
		begin("anna", 3<<20, nil).End()
		held.End()
		begin("anna", 3<<20, nil)

		for range 28 {
			begin("eve", 0, nil)
		}
		begin("eve", 0, access.ErrTooManyRequests)
		begin("anna", 0, nil)
	})
}

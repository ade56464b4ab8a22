package userlimit_test

import (
	"fmt"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/internal/users/userlimit"
)

func TestNewAccountsShareRequestsStreamsBodiesAndProcessors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limits := access.Session{}.Limits()
		eve, ben := userlimit.User{Name: "eve", Limits: limits, IsNew: true}, userlimit.User{Name: "ben", Limits: limits, IsNew: true}
		anna := userlimit.User{Name: "anna", Limits: limits}
		var us userlimit.Users
		defer us.Close()
		us.SharedStreams = func() int64 { return 1 }
		for name, c := range map[string]struct {
			isStream          bool
			maxRequests, body int64
		}{"requests": {false, 1, 0}, "streams": {true, 100, 0}, "bodies": {false, 100, 1 << 20}} {
			us.Shared = func() (int64, int64) { return c.maxRequests, 1 << 20 }
			try := func(user userlimit.User) error {
				ticket, err := us.Begin(user, c.isStream, c.body)
				ticket.End()
				return err
			}
			held, err := us.Begin(eve, c.isStream, c.body)
			require.NoError(t, err, name)
			require.ErrorContains(t, try(ben), "(new_accounts)", name)
			require.NoError(t, try(anna), name)
			held.End()
			require.NoError(t, try(ben), name)
		}

		us.ChargeCPU(eve, time.Duration(runtime.GOMAXPROCS(0))*4*time.Second)
		require.NoError(t, us.CheckCPU(anna))
		var throttled *userlimit.ThrottledError
		require.ErrorAs(t, us.CheckCPU(ben), &throttled)
		<-time.After(throttled.Wait)
		require.NoError(t, us.CheckCPU(ben))
	})
}

func TestNewAccountsDoNotHoldAnEstablishedUserToAFairShare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		us := userlimit.Users{Shared: func() (int64, int64) { return 30, 1 << 20 }, SharedStreams: func() int64 { return 100 }}
		defer us.Close()
		begin := func(name string, isStream bool, size int64) (userlimit.Ticket, error) {
			return us.Begin(userlimit.User{Name: name, Limits: access.Session{}.Limits(), IsNew: name != "anna"}, isStream, size)
		}
		for i := range 40 {
			_, err := begin(fmt.Sprint("eve", i), true, 0)
			require.NoError(t, err)
		}
		_, err := begin("eve", false, 2<<20)
		require.NoError(t, err)

		for range 20 {
			_, err := begin("anna", true, 0)
			require.NoError(t, err, "she opens a watch")
			upload, err := begin("anna", false, 1<<20)
			require.NoError(t, err, "she uploads a photo")
			upload.End()
		}
	})
}

package userlimit_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/internal/users/userlimit"
)

func TestAdmittedRequestsHaveABoundedOverdraft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var users userlimit.Users
		defer users.Close()
		eve := userlimit.User{Name: "eve", Limits: access.Limits{CPUPercent: 10}}
		users.ChargeCPU(eve, 5*time.Second)
		require.Error(t, users.CheckCPU(eve))
		require.NoError(t, users.CheckOverdraft(eve))

		users.ChargeCPU(eve, 2*time.Second)
		var throttled *userlimit.ThrottledError
		require.ErrorAs(t, users.CheckOverdraft(eve), &throttled)
		<-time.After(throttled.Wait)
		require.NoError(t, users.CheckCPU(eve))
	})
}

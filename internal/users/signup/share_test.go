package signup_test

import (
	"math"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/users/quota"
	"github.com/kvnode/kvnode/internal/users/signup"
)

func TestNewAccountsStopBeforeEstablishedOnesDo(t *testing.T) {
	const mib = 1 << 20
	rule := signup.NewAccounts{Percent: 20}
	for _, c := range []struct{ used, taken, want int64 }{{15, 15, math.MaxInt64}, {16, 16, 20 << 10}, {21, 21, 0}, {60, 0, 0}} {
		room := quota.Room{Used: c.used * mib, Capacity: 100 * mib}
		require.Equal(t, c.want, rule.Allowance(room, c.taken*mib), "%+v", c)
		require.Greater(t, room.Allowance(0), room.Capacity)
	}
}

package signup_test

import (
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/users/quota"
	"github.com/kvnode/kvnode/internal/users/signup"
)

func TestNewAccountsStopSomeWayAboveTheBaseline(t *testing.T) {
	const mib, day, unlimited = 1 << 20, 24 * time.Hour, math.MaxInt64
	type step struct{ day, used, want int64 }
	for name, c := range map[string]struct {
		taken int64
		steps []step
	}{
		"new accounts fill an empty node":        {0, []step{{0, 1, unlimited}, {0, 32, unlimited}, {0, 36, mib / 4}, {0, 40, 0}, {7, 40, unlimited}}},
		"and then it restarts":                   {39, []step{{0, 40, 0}}},
		"established accounts have filled it":    {0, []step{{0, 70, unlimited}, {0, 81, mib / 4}}},
		"and have then deleted their large keys": {0, []step{{0, 70, unlimited}, {0, 10, unlimited}, {0, 70, 0}}},
	} {
		var baseline signup.Baseline
		for _, s := range c.steps {
			room, now := quota.Room{Used: s.used * mib, Capacity: 100 * mib}, time.Unix(1, 0).Add(time.Duration(s.day)*day)
			require.Equal(t, s.want, baseline.Allowance(room, now, 7*day, func() int64 { return c.taken * mib }), "%s: %+v", name, s)
		}
	}
}

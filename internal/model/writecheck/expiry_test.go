package writecheck_test

import (
	"math"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/model/writecheck"
)

func TestTheCheckIsToldOnlyOfAChosenExpiry(t *testing.T) {
	const hour, day = 3_600_000, 86_400_000
	for e, want := range map[writecheck.Expiry]uint64{
		{}:                                       0,
		{IsNew: true}:                            0,
		{After: hour}:                            hour,
		{Before: hour, After: hour}:              0,
		{Before: hour}:                           math.MaxUint64,
		{Default: day}:                           0, // a save of a key that has none
		{Default: day, IsNew: true}:              math.MaxUint64,
		{Default: day, After: day - 500}:         0,
		{Default: day, After: hour, IsNew: true}: hour,
		{Default: day, Before: hour, After: day}: 0,
	} {
		require.Equal(t, want, e.Chosen(), "%+v", e)
	}
}

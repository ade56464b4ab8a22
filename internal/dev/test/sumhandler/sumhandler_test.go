package sumhandler_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/sumhandler"
	"github.com/kvnode/kvnode/plugins"
)

func TestSumAddsTheChangesOfAllSides(t *testing.T) {
	host, err := plugins.NewHost(plugins.Config{Interpret: true})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, host.Close(context.Background())) })
	module, err := host.Load(t.Context(), sumhandler.Module(), plugins.Limits{})
	require.NoError(t, err)

	const malformed = `failed "a value is not a decimal integer"`
	for _, c := range []struct {
		sides      []string
		base, want string
	}{
		{[]string{"11", "11"}, "10", `set "12"`},
		{[]string{"15", "13"}, "12", `set "16"`},
		{[]string{"11", "12", "13"}, "10", `set "16"`},
		{[]string{"5", "5"}, "new", `set "10"`},
		{[]string{"-7", "2"}, "-1", `set "-4"`},
		{[]string{"1", "1"}, "2", `set "0"`},
		{[]string{"deleted", "12"}, "10", `set "2"`},
		{[]string{"1", "2"}, "deleted", `set "3"`},
		{[]string{"1", "2"}, "unknown", `failed "the base is unknown"`},
		{[]string{"1", "2x"}, "0", malformed},
		{[]string{"1", ""}, "0", malformed},
		{[]string{"1", "2"}, "-", malformed},
		{[]string{"1", "1000000000000000000"}, "0", malformed},
		{[]string{"999999999999999998", "1"}, "0", `set "999999999999999999"`},
	} {
		in := plugins.Input{Key: []byte("k"), New: c.base == "new"}
		for i, side := range c.sides {
			in.Versions = append(in.Versions, version(side, i+2))
		}
		if !in.New && c.base != "unknown" {
			base := version(c.base, 1)
			in.Base = &base
		}
		verdict, err := module.Resolve(t.Context(), in)
		require.NoError(t, err)
		require.Equal(t, c.want, verdict.String(), "%v over %s", c.sides, c.base)
	}
}

func version(value string, time int) plugins.Version {
	if value == "deleted" {
		return plugins.Version{Deleted: true, Time: uint64(time)}
	}
	return plugins.Version{Value: []byte(value), Time: uint64(time)}
}

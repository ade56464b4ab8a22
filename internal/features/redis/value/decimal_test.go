package value_test

import (
	"encoding/hex"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/features/redis/value"
	"github.com/kvnode/kvnode/kv"
)

func TestFloatIncrementsMergeAsIntegerOnesDo(t *testing.T) {
	for _, tc := range []struct {
		deletion                 value.Deletion
		before, one, other, want string
	}{
		{value.EndGenerations, "", "float 0.1", "float 0.2", "0.3"},
		{value.EndGenerations, "set 1.50", "float 1e30", "float -0.25", "1000000000000000000024696061951.75"},
		{value.EndGenerations, "incr 5", "float 0.5", "incr 2", "7.5"},
		{value.EndGenerations, "set 1.5", "float 0.5; incr 1", "float 0.25", "3.25"},
		{value.EndGenerations, "hset f 1.5", "hfloat f 1", "hfloat f -3; hfloat g 1", `{"f":"-0.5","g":"1"}`},
		{value.EndGenerations, "set 1.5; expire 100", "float 1", "expire 900", "2.5 until 900"},
		{value.EndGenerations, "", "set 1.5", "float 1", "2.5"},
		{value.EndGenerations, "", "set 1.5", "incr 1", "1"}, // as in earlier releases
		{value.EndGenerations, "float 1.5", "set 9.50", "float 1", "9.50"},
		{value.EndGenerations, "float 1.5", "set 0; float 0.5", "set 0; float 0.25", "0.75"},
		{value.EndGenerations, "set 1.5", "del", "float 1", "absent"},
		{value.EndGenerations, "", "float 0.5", "set 1.5; del", "absent"},
		{value.EndGenerations, "", "float 0.5", "float 1.5; del", "0.5"},
		{value.RemoveSeen, "set 1.5", "float 0.25", "del", "0.25"},
		{value.RemoveSeen, "float 1.5", "float 0.25", "del; float 2", "2.25"},
	} {
		_, sides := splitWith(tc.deletion, tc.before, tc.one, tc.other)
		require.Equal(t, tc.want, merge(sides[0], sides[1]).String(), "%+v", tc)
		require.Equal(t, tc.want, merge(sides[1], merge(sides...), sides[0]).String(), "%+v", tc)
	}
}

// Later releases must read the golden values. Add to them, and never change one.
func TestDecimalsHaveTheirStoredForm(t *testing.T) {
	_, sides := splitWith(value.RemoveSeen, "", "float 0.1", "set 1.5; float -1e30", "float 2.5; del; float 1", "float 2.5; del", "hfloat f 0.5")
	var text strings.Builder
	for _, s := range sides {
		fmt.Fprintln(&text, hex.EncodeToString(s.stored.Bytes), s)
		require.Equal(t, s.stored.Bytes, new(s.value()).Encode().Bytes)
	}
	_, valueType := new(sides[0].value()).Display()
	require.Equal(t, kv.CounterValue, valueType)

	const path = "testdata/decimals.golden"
	if *rewrite {
		require.NoError(t, os.WriteFile(path, []byte(text.String()), 0o600))
	}
	golden, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, string(golden), text.String())
}

package units_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/format/units"
)

func TestDurationsHaveDaysAndWeeks(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]time.Duration{
		"0": 0, "1.5s": 1500 * time.Millisecond, "+1h": time.Hour, "-1m": -time.Minute, "7d": 168 * time.Hour, "010d": 240 * time.Hour,
		"1.5d": 36 * time.Hour, "1d12h": 36 * time.Hour, "2w": 336 * time.Hour, "1w1d1h": 193 * time.Hour, "-1d": -24 * time.Hour,
	} {
		got, err := units.ParseDuration(text)
		require.NoError(t, err, text)
		require.Equal(t, want, got, text)
	}
	for _, text := range []string{"", "-", "7", "d", "1d5", "1d-1h", "--1d", "1h1d", "1d1w", "1.2.3d", "1e3d", "0x1d", "200000d", "1y", "1,5d"} {
		_, err := units.ParseDuration(text)
		require.ErrorContains(t, err, "is not a duration", text)
	}
}

func TestSizesAreDecimalOrBinary(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]int64{
		"0": 0, "010": 10, "512B": 512, "64MB": 64e6, "64mb": 64e6, "64 MiB": 64 << 20, "64Mi": 64 << 20, "1.5GiB": 3 << 29, "4.1kB": 4100,
		"2TB": 2e12, "9223372036854775807": 1<<63 - 1,
	} {
		got, err := units.ParseBytes(text)
		require.NoError(t, err, text)
		require.Equal(t, want, got, text)
	}
	for _, text := range []string{"", "MB", "-1MB", "1.000", "1,5MB", "1e3", "1XB", "1MBs", "9223372036854775808", "9999999TiB"} {
		_, err := units.ParseBytes(text)
		require.ErrorContains(t, err, "is not a size", text)
	}
	_, err := units.ParseBytes("64M")
	require.ErrorContains(t, err, "is ambiguous")
}

func TestAFormattedSizeIsExact(t *testing.T) {
	t.Parallel()
	for _, text := range []string{"0", "1023", "1kB", "1025KiB", "500MB", "1536MiB", "2GB", "1024GiB"} {
		bytes, err := units.ParseBytes(text)
		require.NoError(t, err)
		require.Equal(t, text, units.FormatBytes(bytes))
	}
}

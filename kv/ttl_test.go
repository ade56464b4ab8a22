package kv_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
)

func TestTimeToLiveIsReadAsPeopleWriteIt(t *testing.T) {
	for text, want := range map[kv.TTL]kv.TTL{
		"90": "1m30s", "0.5": "500ms", "60m": "1h", "1h0m5s": "1h5s", "7d": "7d", "48h": "2d", "1d12h": "36h", "10m": "10m", "none": kv.NoTTL,
	} {
		d, err := text.Duration()
		require.NoError(t, err, text)
		require.Equal(t, want, kv.TTLOf(d))
	}
	for _, text := range []kv.TTL{"0", "-1", "1us", "soon", "d", "1d-1h", "40000d", "1e9", "99999999999999999999"} {
		_, err := text.Duration()
		require.ErrorIs(t, err, kv.ErrBadTTL, text)
	}
}

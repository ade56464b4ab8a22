package shard

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/strong/internal/codec"
	"github.com/kvnode/kvnode/kv"
)

func TestEncodingOfAnExpiryTimeIsStable(t *testing.T) {
	t.Parallel()
	for want, w := range map[string]Write{
		"\x01k\x00\x09\x01v": {Key: "k", Value: []byte("v"), TTL: 9},
		"\x01k\x04\x09\x01v": {Key: "k", Value: []byte("v"), Ends: 9},
	} {
		var decoded Write
		require.Equal(t, want, string(codec.Encode(w.code)))
		require.NoError(t, codec.Decode([]byte(want), decoded.code))
		require.Equal(t, w, decoded)
	}
}

func TestWriteWithAnExpiryTimeThatHasPassedDeletesItsKey(t *testing.T) {
	t.Parallel()
	r, k := newRig(t, 1, Rules{}), table.Key("k")
	r.pass(TickInterval)
	later := r.Time().add(time.Hour)
	for _, step := range []struct{ ends, want Time }{{later, later}, {1, 0}} {
		require.Equal(t, Done, r.submit(Request{Writes: []Write{{Key: k, Ends: step.ends}}}).Verdict)
		view := r.View()
		e, err := view.stored(k)
		view.Close()
		require.NoError(t, err)
		require.Equal(t, []any{step.want, step.want != 0}, []any{e.Ends, e.Version != 0})
	}
	require.ErrorIs(t, (&Write{Key: k, TTL: 1, Ends: 1}).Validate(), kv.ErrBadTTL)
}

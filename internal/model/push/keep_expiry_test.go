package push_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/model/push"
)

func TestKeepExpiryHeaderHasADigitForEachWrite(t *testing.T) {
	sent := push.Request{Writes: []push.Write{{}, {KeepsExpiry: true}}}
	require.Equal(t, "01", sent.EncodeKeepExpiry())
	got := push.Request{Writes: make([]push.Write, 2)}
	require.NoError(t, got.DecodeKeepExpiry(""), "the header is optional")
	for _, bad := range []string{"1", "011", "0x"} {
		require.ErrorIs(t, got.DecodeKeepExpiry(bad), push.ErrMalformed, bad)
	}
	require.NoError(t, got.DecodeKeepExpiry("01"))
	require.Equal(t, sent, got)
}

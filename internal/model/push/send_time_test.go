package push_test

import (
	"fmt"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/model/push"
)

func TestSendTimesMatchTheGoldenFile(t *testing.T) {
	const path = "testdata/send_times.golden"
	r := goldenRequest()
	r.Writes[0].SendTime, r.Writes[2].SendTime = 1767323045000, 1767323045000
	r.Writes[3].SendTime, r.Writes[3].Encoding = 1767323044000, push.NamedBase
	text := fmt.Appendf(nil, "request %x\n", r.Encode())
	if *rewrite {
		require.NoError(t, os.WriteFile(path, text, 0o600))
	}
	golden, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, string(golden), string(text))
	decoded, err := push.DecodeRequest(r.Encode())
	require.NoError(t, err)
	require.Equal(t, r, decoded)

	r.Writes[0].SendTime = -1
	_, err = push.DecodeRequest(r.Encode())
	require.ErrorIs(t, err, push.ErrMalformed)
}

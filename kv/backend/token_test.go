package backend_test

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/kv/backend"
)

func FuzzATokenIsGoodForItsKindAndTableAlone(f *testing.F) {
	f.Add([]byte("\x00key"))
	f.Add([]byte("p"))
	f.Fuzz(func(t *testing.T, body []byte) {
		token := backend.PageToken.Wrap("a", bytes.Clone(body))
		back, err := backend.PageToken.Unwrap("a", `"`+token+"\"\r\n")
		require.NoError(t, err)
		require.Equal(t, string(body), string(back))
		_, err = backend.PageToken.Unwrap("b", token)
		require.ErrorIs(t, err, kv.ErrBadToken)
		_, err = backend.WatchToken.Unwrap("a", token)
		require.ErrorIs(t, err, kv.ErrBadToken)
		for _, after := range []string{token, string(body)} {
			if _, err := backend.Select("a", kv.Query{After: after}); err != nil {
				require.ErrorIs(t, err, kv.ErrBadToken)
			}
		}
	})
}

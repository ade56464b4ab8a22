package backend_test

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/kvnode/kvnode/internal/dev/test/proptest"
	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/kv"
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

func TestContextIsSplitIntoWhatItWasMadeOf(t *testing.T) {
	proptest.Check(t, func(t *rapid.T) {
		tag := append([]byte{backend.TagVersion}, rapid.SliceOfN(rapid.Byte(), 0, 254).Draw(t, "tag")...)
		token := append([]byte{1}, rapid.SliceOf(rapid.Byte()).Draw(t, "token")...)
		for _, made := range [][2][]byte{{tag, nil}, {nil, token}, {tag, token}} {
			context := backend.JoinContext(made[0], made[1])
			gotTag, gotToken, err := backend.SplitContext(context)
			require.NoError(t, err)
			require.Equal(t, made[0], gotTag)
			require.Equal(t, made[1], gotToken)
			if made[0] != nil {
				require.Equal(t, backend.JoinContext(tag, nil), kv.Tag(context))
			} else {
				require.Equal(t, context, kv.Tag(context))
			}
		}
	})
}

func TestTextThatIsNotAContextIsRefusedAndIsItsOwnTag(t *testing.T) {
	_, _, err := backend.SplitContext("no token!")
	require.ErrorIs(t, err, kv.ErrBadContext)
	require.Equal(t, "no token!", kv.Tag("no token!"))
}

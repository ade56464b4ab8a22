package shell

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
)

type writes []string

func (w *writes) Write(b []byte) (int, error) {
	*w = append(*w, string(b))
	return len(b), nil
}

func TestAuthorIsShownAsFarAsItIsKnown(t *testing.T) {
	require.Empty(t, ByAuthor(nil))
	require.Equal(t, " on node a", ByAuthor(&kv.Author{Node: "a"}))
	require.Equal(t, " by anna", ByAuthor(&kv.Author{User: "anna"}))
	require.Equal(t, " on node a by anna from device 01ab", ByAuthor(&kv.Author{Node: "a", User: "anna", Device: "01ab"}))
}

func TestLineIsWrittenAtOnce(t *testing.T) {
	var got writes
	g := NewTableWriter(&got)
	g.Row(41)
	require.NoError(t, g.Flush())
	require.Equal(t, writes{"41\n"}, got)
}

func TestCounterexampleThatIsPrintedCanBePasted(t *testing.T) {
	for _, value := range []string{"plain é 日本 😀", "\ufeff\u200b\x7f\u202e\u00a0", "\U000e0001"} {
		raw, err := json.Marshal(value)
		require.NoError(t, err)
		shown := EscapeJSON(string(raw))
		require.Equal(t, shown, Printable(shown), "a terminal shows all of it")
		var pasted string
		require.NoError(t, json.Unmarshal([]byte(shown), &pasted))
		require.Equal(t, value, pasted)
	}
}

package cli

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCounterexampleThatIsPrintedCanBePasted(t *testing.T) {
	for _, value := range []string{"plain é 日本 😀", "\ufeff\u200b\x7f\u202e\u00a0", "\U000e0001"} {
		raw, err := json.Marshal(value)
		require.NoError(t, err)
		shown := escapeJSON(string(raw))
		require.Equal(t, shown, printable(shown), "a terminal shows all of it")
		var pasted string
		require.NoError(t, json.Unmarshal([]byte(shown), &pasted))
		require.Equal(t, value, pasted)
	}
}

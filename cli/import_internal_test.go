package cli

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
)

func TestALargeEntryIsImportedAlone(t *testing.T) {
	t.Parallel()
	var sizes []int
	b := &batches{at: map[string]int{}, store: func(batch []kv.KV, _ time.Duration) error {
		sizes = append(sizes, len(batch))
		return nil
	}}
	const small = `{"key":"a","value":""} {"key":"b","value":""}`
	require.NoError(t, b.read(defaultLayout(t.Logf).entries(strings.NewReader(small+`{"key":"c","value":"`+strings.Repeat("x", batchBytes)+`"}`+small))))
	require.Equal(t, []int{2, 1, 2}, sizes)
}

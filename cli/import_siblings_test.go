package cli_test

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// The key's JSON must exceed the 64 MiB of a request. Zero bytes take six times their size there.
func TestExportOfAKeyWithLargeSiblingsCanBeImported(t *testing.T) {
	testsize.SkipUnlessFull(t)
	t.Parallel()
	addr, file := startExampleNode(t), filepath.Join(t.TempDir(), "entries")
	client, err := rest.NewClient(addr)
	require.NoError(t, err)
	var siblings []kv.Version
	for _, filler := range []byte("\x00\x00ab") {
		siblings = append(siblings, kv.Version{Value: bytes.Repeat([]byte{filler}, 6_000_000+len(siblings))})
	}
	_, err = client.Put(t.Context(), "carts", []kv.KV{{Key: "large", Siblings: siblings}})
	require.NoError(t, err)

	out, errOut, code := run(t, []string{"match", "carts", "large", "--output", "json", "--addr", addr, "--timeout", "5m"})
	require.Zero(t, code, errOut)
	require.NoError(t, os.WriteFile(file, []byte(out), 0o600))
	_, errOut, code = run(t, []string{"put", "sessions", "--from", file, "--addr", addr, "--timeout", "5m"})
	require.Zero(t, code, errOut)
	imported, err := client.Get(t.Context(), "sessions", "large")
	require.NoError(t, err)
	require.Len(t, imported.Siblings, len(siblings))
}

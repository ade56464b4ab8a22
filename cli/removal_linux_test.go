package cli_test

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/kv"
)

func TestCommandsThatRemoveKeysAskAtATerminal(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	n, err := kvnode.Open(ctx, kvnode.Config{Name: "a", HTTP: "127.0.0.1:0", Route: "127.0.0.1:0"})
	require.NoError(t, err)
	defer func() { require.NoError(t, n.Close(ctx)) }()
	_, err = n.CreateTable(ctx, "stock", kv.TableOptions{})
	require.NoError(t, err)
	var empty bytes.Buffer
	require.NoError(t, n.Backup(ctx, &empty))
	backup := filepath.Join(t.TempDir(), "empty.kvnode")
	require.NoError(t, os.WriteFile(backup, empty.Bytes(), 0o600))

	for _, command := range []string{"table clear stock", "table drop stock", "restore --replace " + backup} {
		for _, answer := range []string{"", "y", "--yes"} {
			_, err = n.CreateTable(ctx, "stock", kv.TableOptions{})
			require.NoError(t, err)
			_, err = n.Incr(ctx, "stock", "apples", 1)
			require.NoError(t, err)
			if answer == "--yes" {
				c := atConsole(t, t.TempDir(), n.HTTPAddr(), "sh -c 'kvnode "+command+" --yes; echo finished'")
				require.NotContains(t, c.until("finished"), "[y/N]")
			} else {
				c := atConsole(t, t.TempDir(), n.HTTPAddr(), "sh -c 'kvnode "+command+"; echo finished'")
				require.Contains(t, c.until("? [y/N] "), "stock")
				c.press(answer + "\r")
				c.until("finished")
			}
			_, err = n.Get(ctx, "stock", "apples")
			require.Equal(t, answer == "", err == nil, "%s with the answer %q: %v", command, answer, err)
		}
	}
}

package cli_test

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// nodeWithSiblings opens a node whose table carts has siblings at the keys k and two, and returns
// its address.
func nodeWithSiblings(t *testing.T) string {
	t.Helper()
	ctx := t.Context()
	node, err := kvnode.Open(ctx, kvnode.Config{Name: "a", HTTP: "127.0.0.1:0", Route: "127.0.0.1:0", Cluster: t.Name()})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, node.Close(context.WithoutCancel(ctx))) })
	_, err = node.CreateTable(ctx, "carts", kvnode.TableOptions{})
	require.NoError(t, err)
	for _, key := range []string{"k", "two"} {
		seen, err := node.Get(ctx, "carts", key)
		require.ErrorIs(t, err, kv.ErrNotFound)
		for _, value := range []string{"one", "two"} {
			_, err := node.Put(ctx, "carts", []kvnode.KV{{Key: key, Value: []byte(value)}}, kvnode.WithContext(seen.Context))
			require.NoError(t, err)
		}
	}
	return node.HTTPAddr()
}

func TestSiblingsLinkToTheirConflictAndAreNotSilentlyReplaced(t *testing.T) {
	t.Parallel()
	addr := nodeWithSiblings(t)
	ask := func(words ...string) (out, errOut string) {
		out, errOut, code := run(t, append(words, "--addr", addr))
		require.Zero(t, code, errOut)
		return out, errOut
	}
	out, _ := ask("get", "carts", "k", "--siblings")
	_, tail, ok := strings.Cut(out, "conflict   ")
	require.True(t, ok, out)
	id, _, _ := strings.Cut(tail, "\n")
	byID, _ := ask("conflict", "show", id)
	byKey, _ := ask("conflict", "show", "carts", "k")
	require.Equal(t, byID, byKey)
	out, _ = ask("conflict", "ls", "--key", "other", "--output", "json")
	require.Equal(t, "[]\n", out)

	file := filepath.Join(t.TempDir(), "carts.jsonl")
	require.NoError(t, os.WriteFile(file, []byte(`{"key":"two","value":"1"}{"key":"new","value":"1"}`), 0o600))
	_, errOut := ask("put", "carts", "--from", file)
	require.Contains(t, errOut, "replaced 2 siblings: 'kvnode conflict ls --table carts' lists")

	_, errOut = ask("put", "carts", "k", "three")
	require.Equal(t, "replaced 2 siblings of \"k\": 'kvnode conflict show carts k' shows them\n", errOut)
	out, _ = ask("conflict", "show", "carts", "k")
	require.Contains(t, out, "version 2  two")
	_, errOut = ask("put", "carts", "k", "four")
	require.Empty(t, errOut)
	_, errOut, code := run(t, []string{"conflict", "show", "carts", "never", "--addr", addr})
	require.Equal(t, rest.ExitNotFound, code)
	require.Contains(t, errOut, `show the conflict of "never" in "carts": this node knows of no such conflict`)
}

// TestContextsAreAcceptedAsPrinted gives tokens as scripts do: with the quotes of an ETag, and
// empty where a read has failed.
func TestContextsAreAcceptedAsPrinted(t *testing.T) {
	t.Parallel()
	addr := nodeWithSiblings(t)
	out, _, code := run(t, []string{"get", "carts", "k", "--output", "json", "--addr", addr})
	require.Zero(t, code)
	var seen struct{ Context string }
	require.NoError(t, json.Unmarshal([]byte(out), &seen))
	quoted := `"` + seen.Context + `"`
	_, errOut, code := run(t, []string{"put", "carts", "k", "three", "--if-unchanged", quoted, "--addr", addr})
	require.Zero(t, code, errOut)
	_, errOut, code = run(t, []string{"put", "carts", "k", "four", "--if-unchanged", quoted, "--addr", addr})
	require.Equal(t, rest.ExitConflict, code, errOut)
	_, errOut, code = run(t, []string{"put", "carts", "k", "four", "--context", quoted, "--addr", addr})
	require.Zero(t, code, errOut)

	_, errOut, code = run(t, []string{"put", "carts", "two", "three", "--context", "", "--addr", addr})
	require.Equal(t, rest.ExitUsage, code, errOut)
	require.Contains(t, errOut, "--context is empty")
	_, errOut, code = run(t, []string{"put", "carts", "two", "three", "--addr", addr})
	require.Zero(t, code, errOut)
	require.Contains(t, errOut, `replaced 2 siblings of "two"`)
}

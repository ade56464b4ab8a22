package builtin_test

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"os"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/plugintools/builtin"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/plugins"
)

func hashOf(module []byte) string {
	sum := sha256.Sum256(module)
	return hex.EncodeToString(sum[:])
}

func readText(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	return string(text)
}

// A module that is missing from the list would look like a user's to the next release, which would never
// replace it.
func TestEveryBuiltinModuleIsInTheListOfHashes(t *testing.T) {
	for _, h := range builtin.All() {
		sha := hashOf(h.Module())
		if !*rewrite {
			require.Contains(t, h.Hashes(), sha, "%s has changed: run go test ./internal/plugintools/builtin -rewrite", h.Name)
		} else if !slices.Contains(h.Hashes(), sha) {
			require.NoError(t, os.WriteFile("hashes.txt", []byte(readText(t, "hashes.txt")+h.Name+" "+sha+"\n"), 0o644))
		}
	}
}

func TestTheListOfHashesKeepsThoseOfEarlierReleases(t *testing.T) {
	const upToLevel16 = 41
	lines := strings.SplitAfter(readText(t, "hashes.txt"), "\n")
	require.Equal(t, "558fcf4f66ce77ded39f5118507435f6b1e88c0339cf27923567370c4ba8eac0", hashOf([]byte(strings.Join(lines[:upToLevel16], ""))))
}

func TestThePreviousHandlersAreThoseOfTheLastRelease(t *testing.T) {
	require.Equal(t, readText(t, "../../../testdata/released/COMMIT"), readText(t, "previous/COMMIT"),
		"replace the modules and reports in previous/ with that release's")
	for _, name := range []string{"counter", "json-merge", "lww", "max", "set-union", "text-merge"} {
		h, ok := builtin.Find(name)
		require.True(t, ok, name)
		h, ok = h.Previous()
		require.True(t, ok, name)
		sha := hashOf(h.Module())
		require.Equal(t, hashOf([]byte(readText(t, path.Join("previous", name, name+".wasm")))), sha)
		require.Contains(t, h.Hashes(), sha, name)
		var report kv.CheckReport
		require.NoError(t, json.Unmarshal(h.Report(), &report))
		require.Equal(t, sha, report.SHA256, name)
		require.Equal(t, report.Limits.Fuel, plugins.Limits{Fuel: h.Fuel}.FuelFor(0), name)
		_, ok = h.Previous()
		require.False(t, ok, name)
	}
}

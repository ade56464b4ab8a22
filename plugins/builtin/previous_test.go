package builtin_test

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/plugins"
	"github.com/kvnode/kvnode/plugins/builtin"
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
			require.Contains(t, h.Hashes(), sha, "%s has changed: run go test ./plugins/builtin -rewrite", h.Name)
		} else if !slices.Contains(h.Hashes(), sha) {
			require.NoError(t, os.WriteFile("hashes.txt", []byte(readText(t, "hashes.txt")+h.Name+" "+sha+"\n"), 0o644))
		}
	}
}

func TestTheListOfHashesKeepsThoseOfEarlierReleases(t *testing.T) {
	const upToRelease13 = 19
	lines := strings.SplitAfter(readText(t, "hashes.txt"), "\n")
	require.Equal(t, "675ccc0e4e3b463da1ac4337cdadc4c976e17db6f09ade7d37b4e983953fb278", hashOf([]byte(strings.Join(lines[:upToRelease13], ""))))
}

func TestThePreviousHandlersAreThoseOfTheLastRelease(t *testing.T) {
	require.Equal(t, readText(t, "../../testdata/released/COMMIT"), readText(t, "previous/COMMIT"),
		"copy that release's modules and reports to previous/, and give them that release's fuel in Previous")
	var names []string
	for _, h := range builtin.All() {
		before, ok := h.Previous()
		if !ok {
			continue
		}
		names = append(names, before.Name)
		sha := hashOf(before.Module())
		require.Contains(t, h.Hashes(), sha, h.Name)
		var report kv.CheckReport
		require.NoError(t, json.Unmarshal(before.Report(), &report))
		require.Equal(t, sha, report.SHA256, h.Name)
		require.Equal(t, report.Limits.Fuel, plugins.Limits{Fuel: before.Fuel}.FuelFor(0), h.Name)
	}
	require.Equal(t, []string{"counter", "json-merge", "lww", "max", "set-union", "text-merge"}, names)
}

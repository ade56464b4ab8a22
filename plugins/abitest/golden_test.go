package abitest_test

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/plugintools/fixture"
	"github.com/kvnode/kvnode/plugins"
)

// never is the failure message. See also testdata/golden/README.md.
const never = "golden files stand for the modules that people have installed: they are never rebuilt or edited, only added to"

func TestGoldenFilesNeverChange(t *testing.T) {
	dir := golden()
	sums, err := fs.ReadFile(dir, "SHA256SUMS")
	require.NoError(t, err)
	want := make(map[string]string)
	for line := bufio.NewScanner(bytes.NewReader(sums)); line.Scan(); {
		sum, name, found := strings.Cut(line.Text(), "  ")
		require.True(t, found, line.Text())
		want[name] = sum
	}
	got := make(map[string]string)
	require.NoError(t, fs.WalkDir(dir, ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || name == "SHA256SUMS" {
			return err
		}
		content, err := fs.ReadFile(dir, name)
		sum := sha256.Sum256(content)
		got[name] = hex.EncodeToString(sum[:])
		return err
	}))
	require.Equal(t, want, got, never)
}

// TestGoldenModulesDecideAsTheyDid runs modules that were built for version 1 of the ABI, in
// all languages, on frames with and without base.
func TestGoldenModulesDecideAsTheyDid(t *testing.T) {
	modules := 0
	require.NoError(t, fs.WalkDir(golden(), ".", func(name string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(strings.TrimSuffix(name, ".gz"), ".wasm") {
			return err
		}
		modules++
		t.Run(name, func(t *testing.T) { decidesAsItDid(t, name) })
		return nil
	}))
	require.GreaterOrEqual(t, modules, 10)
}

// decidesAsItDid runs the cases of one golden module: those of its folder, or of the file beside it.
func decidesAsItDid(t *testing.T, name string) {
	t.Helper()
	file := path.Dir(name) + ".json"
	if file == "..json" {
		file = strings.TrimSuffix(name, ".wasm") + ".json"
	}
	f, err := golden().Open(file)
	require.NoError(t, err)
	defer func() { require.NoError(t, f.Close()) }()
	cases, err := fixture.Read(f)
	require.NoError(t, err)
	require.NotEmpty(t, cases)
	// Compiling the module in Go takes seconds, so the default size interprets it.
	m := loadWith(t, plugins.Config{Interpret: name == testsize.Pick("probe/go.wasm.gz", "")}, readGolden(t, name))
	// The seed is not pinned: it must match only between nodes with the same rewriter, and other
	// nodes do not resolve conflicts for each other.
	seed := regexp.MustCompile(`(?m)^seed \d+$`)
	for _, c := range cases {
		in := c.Input()
		v, err := m.Resolve(t.Context(), in)
		require.NoError(t, err, c.Name)
		require.Zero(t, v.NumOverlaps, "%s: some of these modules leave things in aux and reply", c.Name)
		in.New = in.Base == nil
		created, err := m.Resolve(t.Context(), in)
		require.NoError(t, err, c.Name)
		require.Equal(t, v, created, "%s: the ABI of this module has no new keys, and it sees nothing of them", c.Name)
		c.Want.Value, v.Value = seed.ReplaceAll(c.Want.Value, nil), seed.ReplaceAll(v.Value, nil)
		require.NoError(t, c.Compare(v), c.Name)
		v, err = m.Resolve(t.Context(), expiring(in))
		require.NoError(t, err, c.Name)
		v.Value = seed.ReplaceAll(v.Value, nil)
		require.NoError(t, c.Compare(v), "%s, with versions that expire", c.Name)
	}
}

// expiring is a conflict whose values all expire.
func expiring(in plugins.Input) plugins.Input {
	in.Versions = slices.Clone(in.Versions)
	for i, v := range in.Versions {
		if !v.Deleted {
			in.Versions[i].Expires = plugins.MaxExpires
		}
	}
	return in
}

func golden() fs.FS { return os.DirFS("../../testdata/golden/v1") }

// readGolden reads a golden module, packed or not.
func readGolden(t *testing.T, name string) []byte {
	t.Helper()
	content, err := fs.ReadFile(golden(), name)
	require.NoError(t, err)
	if strings.HasSuffix(name, ".gz") {
		return unpack(t, content)
	}
	return content
}

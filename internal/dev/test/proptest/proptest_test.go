package proptest_test

import (
	"io/fs"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/kvnode/kvnode/internal/dev/test/proptest"
)

const childVariable = "PROPTEST_CHILD"

func TestSeedIsFixedUnlessAFreshOrAnotherOneIsAskedFor(t *testing.T) {
	if os.Getenv(childVariable) != "" {
		var drawn []uint64
		proptest.Check(t, func(t *rapid.T) { drawn = append(drawn, rapid.Uint64().Draw(t, "n")) })
		t.Log("drawn:", drawn)
		return
	}
	name := t.Name()
	draw := func(fresh string, flags ...string) string {
		cmd := exec.CommandContext(t.Context(), os.Args[0], append(flags, "-test.v", "-test.run="+name)...)
		cmd.Env = []string{childVariable + "=1", "KVNODE_FRESH_SEEDS=" + fresh, "GORACE=atexit_sleep_ms=0"}
		output, err := cmd.CombinedOutput()
		require.NoError(t, err, string(output))
		return regexp.MustCompile(`drawn: .*`).FindString(string(output))
	}
	fixed, fresh, replayed := draw(""), draw("1"), draw("", "-rapid.seed=7")
	require.Equal(t, fixed, draw(""))
	require.NotEqual(t, fresh, draw("1"))
	require.NotEqual(t, fixed, replayed)
	require.Equal(t, replayed, draw("1", "-rapid.seed=7"))
}

func TestNoTestBypassesTheFixedSeed(t *testing.T) {
	bypass := regexp.MustCompile(`\brapid\.(Make)?Check\(`)
	repo, numUsers := os.DirFS("../../../.."), 0
	require.NoError(t, fs.WalkDir(repo, ".", func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && (entry.Name() == ".git" || entry.Name() == "node_modules"):
			return fs.SkipDir
		case !strings.HasSuffix(path, ".go") || strings.HasPrefix(path, "internal/dev/test/proptest/"):
			return nil
		}
		text, err := fs.ReadFile(repo, path)
		if bypass.Match(text) {
			t.Errorf("%s draws a new seed on every run: call proptest.Check", path)
		}
		numUsers += strings.Count(string(text), "proptest.Check(")
		return err
	}))
	require.Positive(t, numUsers, "the walk has missed the repository")
}

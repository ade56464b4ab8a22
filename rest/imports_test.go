package rest_test

import (
	"bytes"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTheClientCompilesNoServerAndAtMost55000Lines(t *testing.T) {
	t.Parallel()
	listing, err := exec.CommandContext(t.Context(), "go", "list", "-deps", "-json=ImportPath,Dir,GoFiles", ".").Output()
	require.NoError(t, err)
	lines := 0
	for packages := json.NewDecoder(bytes.NewReader(listing)); packages.More(); {
		var p struct {
			ImportPath, Dir string
			GoFiles         []string
		}
		require.NoError(t, packages.Decode(&p))
		path, isOurs := strings.CutPrefix(p.ImportPath, "github.com/kvnode/kvnode/")
		if !isOurs {
			continue
		}
		require.NotRegexp(t, `^(internal/(server|node|strong|features/redis)|engine|bus|plugins)(/|$)`, path)
		for _, name := range p.GoFiles {
			source, err := os.ReadFile(filepath.Join(p.Dir, name))
			require.NoError(t, err)
			lines += bytes.Count(source, []byte("\n"))
		}
	}
	require.Positive(t, lines)
	require.LessOrEqual(t, lines, 55_000)
}

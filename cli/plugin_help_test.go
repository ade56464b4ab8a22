package cli_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/plugintools/check"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/plugins"
	"github.com/kvnode/kvnode/plugins/examples"
)

// The warning about a violated required property sends users to a guide, so that must list it too.
func TestTheHelpExplainsEveryPropertyAndTheGuidesEveryRequiredOne(t *testing.T) {
	testsize.SkipUnderRace(t)
	t.Parallel()
	help, _, _ := run(t, []string{"plugin", "check", "--help"})
	for _, c := range []struct {
		example, guide string
		merge          kv.MergeMode
	}{
		{"max", "handlers.md", kv.MergeSiblings},
		{"max", "handlers.md", kv.MergeThreeWay},
		{"register", "functions.md", kv.MergeSiblings},
	} {
		module, err := examples.Read(os.DirFS(filepath.Join("..", "plugins", "examples")), c.example)
		require.NoError(t, err)
		guide, err := os.ReadFile(filepath.Join("..", "docs", "guides", c.guide))
		require.NoError(t, err)
		report, err := check.Run(t.Context(), module, check.Config{Runs: 1, Merge: c.merge, Limits: plugins.Limits{Reset: plugins.ResetNone}})
		require.NoError(t, err)
		require.NotEmpty(t, report.Laws)
		for _, property := range report.Laws {
			amongOthers := `([\w-]+, )*` + property.Name + `(, [\w-]+)*`
			require.Regexp(t, `(?m)^ +`+amongOthers+`: `, help)
			if property.Needed {
				require.Regexp(t, `(?m)^\| `+amongOthers+` \| `, string(guide))
			}
		}
	}
}

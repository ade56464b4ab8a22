package cli_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/cli"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
)

func TestStorageSettingAcceptsBothSpellings(t *testing.T) {
	for _, spelling := range []string{"disk", "disc"} {
		for source, args := range map[string][]string{
			"flag":        {"--storage", spelling},
			"file":        {"--config", configWith(t, "storage: "+spelling)},
			"environment": nil,
		} {
			t.Run(spelling+" in "+source, func(t *testing.T) {
				if source == "environment" {
					t.Setenv("KVNODE_STORAGE", spelling)
				}
				args = append([]string{"config", "show", "--data", t.TempDir()}, args...)
				out, errOut, code := run(t, args)
				require.Zero(t, code, errOut)
				require.Regexp(t, `\nstorage +disk +`+source, out)
				out, _, _ = run(t, append(args, "--output", "json"))
				require.Regexp(t, `"name": "storage",\s+"value": "disc"`, out)
			})
		}
	}
}

func TestHelpAndCompletionSpellDisk(t *testing.T) {
	testsize.SkipUnderRace(t)
	t.Parallel()
	for _, command := range cli.Commands() {
		out, _, _ := run(t, append(strings.Fields(command), "--help"))
		require.NotRegexp(t, `(?i)\bdiscs?\b`, out, command)
	}
	out, _, _ := run(t, strings.Fields("__complete table create t --storage d"))
	require.Equal(t, "\ndisk\n", out)
}

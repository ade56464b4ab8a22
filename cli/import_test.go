package cli_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAPageAndTheAnswerForSeveralKeysCanBeImported(t *testing.T) {
	t.Parallel()
	addr, file := filled(t), filepath.Join(t.TempDir(), "entries")
	attempt{line: "put carts bob 3 --addr " + addr}.check(t)
	for command, want := range map[string]string{
		"get carts bob nosuch":           `^put 1 entries into sessions\n$`,
		"scan carts --reverse --limit 1": `^put 1 entries into sessions\nthe file ends before the next page`,
	} {
		out, _, _ := run(t, append(strings.Fields(command), "--output", "json", "--addr", addr))
		require.Equal(t, 2, strings.Count(out, "\n"), out)
		require.NoError(t, os.WriteFile(file, []byte(out), 0o600))
		_, talk, code := run(t, []string{"put", "sessions", "--from", file, "--addr", addr})
		require.Zero(t, code, talk)
		require.Regexp(t, want, talk)
	}
}

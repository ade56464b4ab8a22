package version_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/cli/internal/version"
)

// releasedPackage is the version of the .deb of 0.4.0.
const releasedPackage = "0.4.0+20270105085129.3539.g45abfb661cb8"

func TestPackageVersionsRiseWithEveryCommit(t *testing.T) {
	for _, program := range []string{"bash", "git", "dpkg"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skip(err)
		}
	}
	const script, source = "packaging/package-version.sh", "cli/internal/version/version.go"
	dir, date := t.TempDir(), ""
	read := func(name string) string {
		text, err := os.ReadFile(filepath.Join("..", "..", "..", name))
		require.NoError(t, err)
		return string(text)
	}
	write := func(name, text string) {
		require.NoError(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o700))
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	run := func(program string, args ...string) string {
		cmd := exec.CommandContext(t.Context(), program, args...)
		cmd.Dir, cmd.Env = dir, []string{"PATH=" + os.Getenv("PATH"), "GIT_CONFIG_NOSYSTEM=1", "GIT_COMMITTER_DATE=" + date}
		out, err := cmd.CombinedOutput()
		require.NoError(t, err, "%s: %s", cmd, out)
		return strings.TrimSpace(string(out))
	}
	commit := func(at string) {
		date = at
		run("git", "add", ".")
		run("git", "-c", "user.name=kvnode", "-c", "user.email=kvnode@example.com", "commit", "--allow-empty", "--message", "A change")
	}
	latest := releasedPackage
	requireRise := func() {
		next := run("bash", script)
		run("dpkg", "--compare-versions", next, "gt", latest)
		latest = next
	}

	run("git", "init")
	write(script, read(script))
	write(source, read(source))
	commit("2027-01-02T12:00:00+02:00")
	requireRise()
	require.Equal(t, version.Number+"+20270102100000.1.g"+run("git", "rev-parse", "HEAD")[:12], latest)

	for range 9 { // a rebase gives many commits one time, and the tenth has one more digit
		commit("2027-01-02T10:00:00Z")
		requireRise()
	}
	commit("2027-01-01T10:00:00Z") // from a clock that is behind
	requireRise()

	write(source, strings.Replace(read(source), `"`+version.Number+`"`, `"100.0.0"`, 1))
	commit("2027-01-03T10:00:00Z")
	requireRise()
	require.Regexp(t, `^100\.0\.0\+20270103100000\.12\.g[0-9a-f]{12}$`, latest)

	write("uncommitted", "")
	requireRise()
	require.Regexp(t, `\.dirty$`, latest)
	commit("2027-01-03T10:00:00Z")
	requireRise()
}

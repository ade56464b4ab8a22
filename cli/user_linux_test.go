package cli_test

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/cli"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/users/access"
)

func TestTheExamplesOfUserAndCertWork(t *testing.T) {
	testsize.SkipUnderRace(t)
	t.Parallel()
	lines := []string{
		"kvnode user add root --admin '*' --token --users first.yaml", "kvnode user add anna --write carts --certificate --users first.yaml",
		"kvnode user issuer add dev --dev --read carts --users first.yaml", "kvnode user issuer sign dev anna --users first.yaml > anna.token",
		"kvnode cert create-ca", "echo secret > new.txt",
	}
	for _, command := range cli.Commands() {
		isLocal := strings.HasPrefix(command, "user") && !isAboutEndUsers(command) // see TestTheExamplesOfSpacesWork
		if isLocal || strings.HasPrefix(command, "cert") {
			out, _, _ := run(t, append(strings.Fields(command), "--help"))
			_, examples, ok := strings.Cut(unwrapped(out), "EXAMPLES:\n")
			require.True(t, ok, out)
			for example := range strings.Lines(examples) {
				lines = append(lines, "cp first.yaml users.yaml; rm -rf staging certs/node-*", example)
			}
		}
	}
	runBlocks(t, "```sh\n"+strings.Join(lines, "\n")+"\n```\n")
}

func modeOf(t *testing.T, path ...string) os.FileMode {
	t.Helper()
	info, err := os.Stat(filepath.Join(path...))
	require.NoError(t, err)
	return info.Mode()
}

func TestUsersAddedAtOnceAreAllThereAndTheFileKeepsLinkAndMode(t *testing.T) {
	t.Parallel()
	file, link := filepath.Join(t.TempDir(), "users.yaml"), filepath.Join(t.TempDir(), "link")
	run(t, []string{"user", "add", "root", "--admin", "*", "--token", "--users", file})
	require.EqualValues(t, 0o600, modeOf(t, file))
	require.NoError(t, os.Chmod(file, 0o640))
	require.NoError(t, os.Symlink(file, link))
	var all sync.WaitGroup
	for i := range 4 {
		all.Go(func() { run(t, []string{"user", "add", strconv.Itoa(i), "--token", "--users", link}) })
	}
	all.Wait()
	f, err := access.ReadFile(file)
	require.NoError(t, err)
	require.Len(t, f.Users, 5)
	require.EqualValues(t, 0o640, modeOf(t, file))
}

func TestANewKeyIsPrivateAndARenewedOneKeepsItsMode(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	run(t, []string{"cert", "create-ca", "--dir", dir})
	require.EqualValues(t, 0o644, modeOf(t, dir, "ca.crt"))
	require.EqualValues(t, 0o600, modeOf(t, dir, "ca.key"))
	require.NoError(t, os.Chmod(filepath.Join(dir, "ca.key"), 0o640))
	_, errOut, code := run(t, []string{"cert", "create-ca", "--dir", dir, "--force"})
	require.Zero(t, code, errOut)
	require.EqualValues(t, 0o640, modeOf(t, dir, "ca.key"))
}

func TestThePageOnSecurityWorksAndNoSecretIsLogged(t *testing.T) {
	t.Parallel()
	log := runPage(t, "operations/security.md")
	require.Contains(t, log, "login refused")
	require.Contains(t, log, "certificates read again")
	require.NotRegexp(t, `kvn_|correct horse|\$2a\$|PRIVATE`, log)
}

func TestTheExampleOfAUsersFileIsValid(t *testing.T) {
	t.Parallel()
	runPage(t, "../cli/internal/user/README.md")
}

func TestThePageOnSpacesWorks(t *testing.T) {
	t.Parallel()
	runPage(t, "guides/spaces.md")
}

func TestThePageOnEndUsersWorksAndNoTokenIsLogged(t *testing.T) {
	t.Parallel()
	require.NotContains(t, runPage(t, "guides/end-users.md"), "eyJ")
}

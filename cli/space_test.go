package cli_test

import (
	"context"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/cli"
)

func TestTheExamplesOfSpacesWork(t *testing.T) {
	t.Parallel()
	do := func(line string) (out, said string) {
		out, said, code := run(t, strings.Fields(line))
		require.Zero(t, code, "%s: %s", line, said)
		return out, said
	}
	users, backup := filepath.Join(t.TempDir(), "users.yaml"), filepath.Join(t.TempDir(), "all.kvnode")
	rootToken, _ := do("user add root --admin * --token --users " + users)
	do("user issuer add app --dev --spaces members --shared notes --authored comments --new-accounts percent=25,age=7d --table-limits comments:value_bytes=1kB,ttl=1h --users " + users)
	eveToken, _ := do("user issuer sign app eve --users " + users)
	n, err := kvnode.Open(t.Context(), kvnode.Config{Name: "a", Cluster: "spaces", HTTP: "127.0.0.1:0", Route: "127.0.0.1:0", UsersFile: users})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, n.Close(context.WithoutCancel(t.Context()))) })
	at := " --addr " + n.HTTPAddr() + " --token-file "
	root, eve := at+fileWith(t, rootToken), at+fileWith(t, eveToken)
	do("table create members --consistency strong" + root)
	firstCell := func(table, _ string) string { return strings.Fields(strings.Split(table, "\n")[1])[0] }

	for _, command := range cli.Commands() {
		if !strings.HasPrefix(command, "space") && !isAboutEndUsers(command) {
			continue
		}
		help, _ := do(command + " --help")
		_, examples, _ := strings.Cut(unwrapped(help), "EXAMPLES:\n")
		for example := range strings.Lines(strings.TrimSpace(examples)) {
			space := firstCell(do("space create Plan --owner app:" + strings.ReplaceAll(command, " ", "-") + root))
			do("space grant " + space + " app:ben owner" + root)
			code, _ := do("space invite " + space + root)
			fill := strings.NewReplacer("kvnode ", "", `"$space"`, space, `"$code"`, code, `"$invitation"`, firstCell(do("space invitations "+space+root)))
			if command == "space join" {
				joined, _ := do(fill.Replace(example) + eve)
				require.Contains(t, joined, space)
			} else {
				do(fill.Replace(example) + root)
			}
		}
	}

	do("user block app:eve" + root)
	_, refusal, _ := run(t, strings.Fields("whoami"+eve))
	require.Contains(t, refusal, "is blocked")
	exceptions, _ := do("user top --exceptions" + root)
	require.Regexp(t, `app:anna .* established +space_bytes=1GiB,spaces=100\napp:eve .* blocked`, exceptions)

	do("backup " + backup + root)
	_, said := do("restore --merge " + backup + root)
	require.Contains(t, said, "members was left as it is")
	_, said = do("restore --replace " + backup + root)
	require.Contains(t, said, "members was left as it is")
	_, said = do("restore --replace --old-members " + backup + root)
	require.Contains(t, said, "including those who were removed since")
	require.Contains(t, said, "blocks, limits and erasures")

	out, said := do("user block app:evee" + root)
	require.Contains(t, said, "check the name")
	require.Contains(t, out, " 0 B ")
	_, said = do("user explain " + eveToken + " --users " + users)
	require.Contains(t, said, "ignores the blocks")
	add := "user issuer add web --dev --spaces m --shared a --shared b --users " + users
	for _, line := range []string{
		"user limit app:eve --set spaces=1,spaces=2" + root, "user limit app:eve --set spaces=1 --set spaces=2" + root,
		add + " --new-accounts percent=1,percent=2", add + " --new-accounts percent=1 --new-accounts percent=2",
		add + " --table-limits a:ttl=1s,ttl=2s", add + " --table-limits a:ttl=1s --table-limits a:ttl=2s",
	} {
		_, said, code := run(t, strings.Fields(line))
		require.NotZero(t, code, line)
		require.Contains(t, said, "twice", line)
	}
	do(add + " --table-limits a:ttl=1s --table-limits b:ttl=2s")
}

// isAboutEndUsers reports whether a subcommand of user needs a node.
func isAboutEndUsers(command string) bool {
	return slices.Contains([]string{"user top", "user limit", "user block", "user unblock", "user erase"}, command)
}

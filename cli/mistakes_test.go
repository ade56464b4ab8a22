package cli_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/rest"
)

func TestMistakesInSelectingKeysAreRejectedOrNoted(t *testing.T) {
	t.Setenv("KVNODE_ADDR", startExampleNode(t))
	for _, a := range []attempt{
		{"put carts e 1", 0, ""},
		{`match carts ["user","_"]`, 0, "--json-key"},
		{`scan carts ["user","_"]`, 0, "--json-key"},
		{`watch carts ["user","_"] --since start --count 1`, 0, "--json-key"},
		{"del carts --match *", rest.ExitUsage, `"alice", "e"`},
		{`del carts --match ["user","_"] --yes`, rest.ExitUsage, "--json-key"},
		{`del carts --match \["user"* --yes`, 0, "deleted 0 keys"},
		{"del carts --match x --match e --yes", rest.ExitUsage, "--match is given twice"},
		{"get carts e", 0, "1"},
		{"scan carts --prefix a --prefix=b", rest.ExitUsage, "--prefix is given twice"},
		{"match carts --json-key 1 --json-key 2", rest.ExitUsage, "--json-key is given twice"},
		{"scan carts --count 10", 0, "--limit 10"},
		{"scan carts 0", 0, "no initial cursor"},
		{"scan carts --prefix a*", 0, "--prefix is literal text"},
		{"del carts --prefix a* --yes", 0, "--prefix is literal text"},
		{"del carts tmp/*", 0, "--match"},
		{"scan carts --match a*", rest.ExitUsage, "The pattern is an argument"},
		{"watch carts --rev 1", rest.ExitUsage, "--since"},
		{"del carts --match x -y", rest.ExitUsage, "--yes"},
		{"-h cache1 -p 7070 get carts e", rest.ExitUsage, "--addr"},
		{"get carts e -h cache1 -p 7070", rest.ExitUsage, "--addr"},
		{"ping", rest.ExitUsage, "cluster health"},
	} {
		t.Run(a.line, a.check)
	}
	_, errOut, _ := run(t, []string{"scan", "carts", "x*", "--prefix", "x"})
	require.Empty(t, errOut)
}

func TestMistakesInSettingsLeaveNoNodeUnprotected(t *testing.T) {
	testsize.SkipUnderRace(t)
	chdirWithFiles(t, map[string]string{
		"url": "nats://file:1", "by-file": "nats-url-file: url", "by-url": "nats-url: nats://yaml:1",
		"escape": `data: "C:\Users\me"`, "tab": `data: "C:\temp"`, "secret": "cluster-secret: sesame",
	})
	for _, a := range []attempt{
		{"start --cert f --key f --config nosuch", rest.ExitUsage, "--tls-cert"},
		{"--key f config show", rest.ExitUsage, "--tls-key"},
		{"config show --cacert f", rest.ExitUsage, "--tls-ca"},
		{"config show --user f", rest.ExitUsage, "--users"},
		{"config show --token-file f", rest.ExitUsage, "--users"},
		{"config show --password-file f", rest.ExitUsage, "--users"},
		{"KVNODE_USER=app KVNODE_CACERT=f KVNODE_USERS= KVNODE_CONFIG= config show", 0, ""},
		{"config show --users=", rest.ExitUsage, "--users is empty"},
		{"config show --config=", rest.ExitUsage, "--config is empty"},
		{"config show --cluster-secret-file=", rest.ExitUsage, "--cluster-secret-file is empty"},
		{"config show --data d --config by-file --nats-url nats://flag:1", 0, "nats://flag:1"},
		{"KVNODE_NATS_URL_FILE=url config show --data d --config by-url", 0, "nats://file:1"},
		{"config show --nats-url-file url --nats-url nats://flag:1", rest.ExitUsage, "both set"},
		{"config show --config escape", rest.ExitError, "backslash"},
		{"config show --config tab", rest.ExitError, "backslash"},
		{"config show --users a\x01", rest.ExitUsage, "control character"},
		{"config show --config secret", rest.ExitError, "did you mean cluster-secret-file?"},
	} {
		t.Run(a.line, a.check)
	}
}

func TestMistakesWithUsersAndCertificatesAreExplained(t *testing.T) {
	t.Setenv("KVNODE_ADDR", tellingLogin(t))
	chdirWithFiles(t, nil)
	for _, a := range []attempt{
		{"cert create-ca", 0, ""},
		{"cert create-ca", rest.ExitConflict, "continue with 'kvnode cert create-node"},
		{"cert create-ca --force", 0, "recreate all certificates"},
		{"user add anna --read t --users u", rest.ExitError, "u does not exist"},
		{"user add root --admin * --token --users u", 0, ""},
		{"user add shop --write stock:shop1 --token --users u", rest.ExitUsage, "end it with a separator"},
		{"user add shop --admin stock:shop1/ --token --users u", rest.ExitUsage, "only the roles read and write"},
		{"user add shop --write stock:shop1/ --token --users u", 0, ""},
		{"user revoke shop --write stock --users u", rest.ExitNotFound, "stock:shop1/"},
		{"user revoke shop --write stock:shop1/ --users u", 0, ""},
		{"user add root --users u", rest.ExitConflict, "already exists"},
		{"table ls --user root --password-file -", rest.ExitUsage, "stdin is reserved for data"},
		{"table ls --token-file -", rest.ExitUsage, "stdin is reserved for data"},
	} {
		t.Run(a.line, a.check)
	}
}

package cli_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestReplicasWorkAsTheManualDescribes(t *testing.T) {
	t.Parallel()
	require.Contains(t, runPage(t, "REPLICAS.md"), "replica r1: HTTP on")
}

func TestReplicaReloadsItsUsersEvenIfItsTokenFileIsBroken(t *testing.T) {
	t.Parallel()
	log := runBlocks(t, "```yaml\n# replica.yaml\nhttp: 127.0.0.1:7070\nfollow: [127.0.0.1:7071]\nfollow-token-file: token\nusers: users.yaml\n```\n```sh\n"+`
for user in old new; do echo "users: [{name: $user, tokens: ['sha256:$(printf $user | sha256sum | cut -c-64)'], admin: ['*']}]" >$user.yaml; done
echo secret >token; mv old.yaml users.yaml
kvnode start --config replica.yaml &
KVNODE_TOKEN=old kvnode cluster status | grep '^ready *no'
KVNODE_TOKEN=old kvnode cluster health  # exit code 5
: >token; mv new.yaml users.yaml; echo 'tables: [t]' >>replica.yaml
kill -HUP %1
KVNODE_TOKEN=old kvnode cluster status  # exit code 6
`+"```\n")
	require.Regexp(t, "partly reloaded: the login was not reloaded: .*token is empty; these changes need a restart: tables", log)
}

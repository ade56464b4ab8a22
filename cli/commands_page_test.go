package cli_test

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
)

func TestTheCommandsForUsersOfRedisAndEtcdWorkAsThePageHasThem(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile(filepath.Join("..", "docs", "guides/clients.md"))
	require.NoError(t, err)
	_, table, _ := strings.Cut(string(page), "## Coming from Redis or etcd")
	commands := regexp.MustCompile("`kvnode ([^`]+)`").FindAllStringSubmatch(table, -1)
	require.NotEmpty(t, commands)

	node, err := kvnode.Open(t.Context(), kvnode.Config{Name: "a", HTTP: "127.0.0.1:0", Route: "127.0.0.1:0"})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, node.Close(context.Background())) })
	require.NoError(t, node.AwaitReady(t.Context()))
	typed := strings.NewReplacer("'", "", "all.kvnode", "-")
	for _, command := range commands {
		if !strings.HasPrefix(command[1], "watch ") { // it does not end; redis_and_etcd.txtar has it
			_, errOut, code := run(t, withAddr(strings.Fields(typed.Replace(command[1])), node.HTTPAddr()))
			require.Zero(t, code, "%s: %s", command[0], errOut)
		}
	}
}

package cli_test

import (
	"context"
	"net/http/httptest"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/resttest"
	"github.com/kvnode/kvnode/internal/server/httpserver"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// expiringStore says that every key is about to expire, however late it is read.
type expiringStore struct{ *resttest.Store }

func (s expiringStore) Get(ctx context.Context, table, key string) (kv.Entry, error) {
	e, err := s.Store.Get(ctx, table, key)
	e.TTL, e.Expires = 10*time.Millisecond, time.Now().Add(10*time.Millisecond)
	return e, err
}

func TestEditOfAKeyThatExpiresMeanwhileIsKept(t *testing.T) {
	t.Parallel()
	store := resttest.New(t)
	_, err := store.CreateTable(t.Context(), "t", kv.TableOptions{})
	require.NoError(t, err)
	require.NoError(t, writeSiblings(t.Context(), store, "t", "k", []string{"v"}))
	server, err := httpserver.NewServer(httpserver.Config{Store: expiringStore{store}})
	require.NoError(t, err)
	node := httptest.NewServer(server)
	defer node.Close()

	edit := exec.CommandContext(t.Context(), "kvnode", "edit", "t", "k", "--addr", node.URL)
	edit.Env = append(os.Environ(), "TMPDIR="+t.TempDir(), "VISUAL=sleep 0.1; echo edited >>")
	said, _ := edit.CombinedOutput() // the exit code says the same
	require.Equal(t, rest.ExitConflict, edit.ProcessState.ExitCode(), "%s", said)
	require.Regexp(t, "(?s)your edit is kept.*has expired", string(said))
}

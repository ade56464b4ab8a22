//go:build unix

package httpserver_test

import (
	"context"
	"io"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/resttest"
	"github.com/kvnode/kvnode/kv"
)

// listingStore lists the temporary directory in place of a restore.
type listingStore struct {
	*resttest.Store

	files chan []os.DirEntry
}

func (s listingStore) Restore(context.Context, io.ReadSeeker, ...kv.RestoreOption) (kv.Restored, error) {
	files, err := os.ReadDir(os.TempDir())
	s.files <- files
	return kv.Restored{Tables: []kv.RestoredTable{}, Plugins: []string{}}, err
}

// A file that is already unlinked cannot be left behind by a kill.
func TestRestoreSpoolsToAFileWithoutAName(t *testing.T) {
	store := listingStore{Store: resttest.New(t), files: make(chan []os.DirEntry, 1)}
	t.Setenv("TMPDIR", t.TempDir())
	_, err := newClient(t, start(t, store)).Restore(t.Context(), strings.NewReader("a backup"))
	require.NoError(t, err)
	require.Empty(t, <-store.files)
}

// blockingStore waits in place of a restore until that is cancelled.
type blockingStore struct {
	*resttest.Store

	begin func()
	ended chan error
}

func (s blockingStore) Restore(ctx context.Context, _ io.ReadSeeker, _ ...kv.RestoreOption) (kv.Restored, error) {
	s.begin()
	<-ctx.Done()
	s.ended <- ctx.Err()
	return kv.Restored{}, ctx.Err()
}

func TestClientThatHangsUpCancelsItsRestore(t *testing.T) {
	ctx, hangUp := context.WithCancel(t.Context())
	store := blockingStore{Store: resttest.New(t), begin: hangUp, ended: make(chan error, 1)}
	_, err := newClient(t, start(t, store)).Restore(ctx, strings.NewReader("a backup"))
	require.ErrorIs(t, err, context.Canceled)
	require.ErrorIs(t, <-store.ended, context.Canceled)
}

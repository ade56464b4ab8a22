//go:build unix

package rest_test

import (
	"context"
	"io"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest/resttest"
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

package objects_test

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/sync/continuous/objects"
)

func names(t *testing.T, f objects.Folder, folder string) (all []string) {
	t.Helper()
	for info, err := range f.List(t.Context(), folder) {
		require.NoError(t, err)
		all = append(all, info.Name)
	}
	return all
}

func TestAFileIsReplacedWhole(t *testing.T) {
	f := objects.Folder(filepath.Join(t.TempDir(), "new"))
	results := make([]error, 4)
	var writers sync.WaitGroup
	for i := range results {
		writers.Go(func() { results[i] = f.Write(t.Context(), "log/0/1", bytes.Repeat([]byte{byte(i)}, 1000*(i+1))) })
	}
	writers.Wait()
	require.NoError(t, errors.Join(results...))
	data, err := f.Read(t.Context(), "log/0/1")
	require.NoError(t, err)
	require.Equal(t, bytes.Repeat(data[:1], 1000*(int(data[0])+1)), data)
	require.Empty(t, names(t, f, objects.TempFolder))
}

func TestWalkFindsTheFilesWithAPrefixAtAnyDepth(t *testing.T) {
	f := objects.Folder(t.TempDir())
	for _, name := range []string{"log/10/a", "log/11/b/c", "log/1-x", "log/20/d", "logs"} {
		require.NoError(t, f.Write(t.Context(), name, []byte(name)))
	}
	var found []string
	for info, err := range f.Walk(t.Context(), "log/1") {
		require.NoError(t, err)
		require.EqualValues(t, len(info.Name), info.Size)
		found = append(found, info.Name)
	}
	require.ElementsMatch(t, []string{"log/10/a", "log/11/b/c", "log/1-x"}, found)
}

func TestOnlyTheOwnerCanRead(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("Windows has no permission bits")
	}
	root := filepath.Join(t.TempDir(), "new")
	require.NoError(t, objects.Folder(root).Write(t.Context(), "log/1", nil))
	for _, name := range []string{".", "log", "log/1"} {
		info, err := os.Stat(filepath.Join(root, name))
		require.NoError(t, err)
		require.Zero(t, info.Mode()&0o077, name)
	}
}

func TestRemoveCanBeRepeatedAndSparesAFolderWithFiles(t *testing.T) {
	ctx, f := t.Context(), objects.Folder(t.TempDir())
	require.NoError(t, f.Write(ctx, "log/0/1", nil))
	require.NoError(t, f.Remove(ctx, "log/0/"))
	require.Equal(t, []string{"log/0/"}, names(t, f, "log/"))
	for _, name := range []string{"log/0/1", "log/0/1", "log/0/"} {
		require.NoError(t, f.Remove(ctx, name))
	}
	require.Empty(t, names(t, f, "log/"))
	require.Empty(t, names(t, f, "log/0/"))
	_, err := f.Read(ctx, "log/0/1")
	require.ErrorIs(t, err, fs.ErrNotExist)
	_, err = f.Stat(ctx, "log/0/1")
	require.ErrorIs(t, err, fs.ErrNotExist)
}

func TestALongListingIsCompleteOrFails(t *testing.T) {
	const numFiles = 1001
	root := t.TempDir()
	for i := range numFiles {
		require.NoError(t, os.WriteFile(filepath.Join(root, strconv.Itoa(i)), nil, 0o600))
	}
	require.Len(t, names(t, objects.Folder(root), ""), numFiles)

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var last error
	for _, last = range objects.Folder(root).List(ctx, "") {
		cancel()
	}
	require.ErrorIs(t, last, context.Canceled)
}

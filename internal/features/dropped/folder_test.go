package dropped_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/features/dropped"
	"github.com/kvnode/kvnode/internal/model/ref"
	"github.com/kvnode/kvnode/kv"
)

func orders(entries ...kv.Entry) dropped.Writes {
	return dropped.Writes{Table: "orders", Entries: slices.Values(entries)}
}

func onlyFile(t *testing.T, dir string) (path, text string) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "*"))
	require.NoError(t, err)
	require.Len(t, files, 1)
	b, err := os.ReadFile(files[0])
	require.NoError(t, err)
	return files[0], string(b)
}

// Package cli imports the same sample.
func TestFileHasTheFormatOfTheSample(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	f := dropped.New(dir, func(error) {})
	f.Add(orders(
		kv.Entry{Key: "text", Value: []byte(`{"a":"<b>"}`), Persistent: true},
		kv.Entry{Key: "empty"},
		kv.Entry{Key: "\xff", Value: []byte{0xfe}, Expires: time.Date(2999, 1, 2, 3, 4, 5, 0, time.UTC)},
		kv.Entry{Key: "both", Siblings: []kv.Version{{Value: []byte("x")}, {Value: []byte("y")}}, Base: &kv.Version{Value: []byte("w")}},
	))
	require.NoError(t, f.Flush())
	_, want := onlyFile(t, filepath.Join("testdata", "1"))
	_, text := onlyFile(t, dir)
	require.Equal(t, want, text)
}

func TestFileIsAProblemUntilItIsRemoved(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "dropped")
	for range 2 { // the second process learns of the same drop
		f := dropped.New(dir, func(error) {})
		f.Add(orders(kv.Entry{Key: "k", Value: []byte("v")}))
		require.NoError(t, f.Flush())
	}
	path, _ := onlyFile(t, dir)
	f := dropped.New(dir, nil)
	require.Contains(t, f.Problem(), path)
	require.False(t, f.NeedsChunks())
	require.NoError(t, os.Remove(path))
	require.Empty(t, f.Problem())
}

func TestWritesWaitWhileTheFolderCannotBeWritten(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "dropped")
	require.NoError(t, os.WriteFile(dir, nil, 0o600))
	var alarms []error
	f := dropped.New(dir, func(err error) { alarms = append(alarms, err) })
	f.Add(orders(kv.Entry{Key: "k", Value: []byte("v")}))
	require.Error(t, f.Flush())
	require.Error(t, f.Flush())
	require.Len(t, alarms, 1)
	require.Contains(t, f.Problem(), "cannot be set aside")

	require.NoError(t, os.Remove(dir))
	require.NoError(t, f.Flush())
	path, _ := onlyFile(t, dir)
	require.ErrorContains(t, alarms[1], path)
	require.NotContains(t, f.Problem(), "cannot")
}

func TestFolderWithoutAPathIsTemporary(t *testing.T) {
	temp := t.TempDir()
	for _, name := range []string{"TMPDIR", "TMP"} {
		t.Setenv(name, temp)
	}
	f := dropped.New("", func(error) {})
	f.Add(orders(kv.Entry{Key: "k", Value: []byte("v")}))
	require.NoError(t, f.Flush())
	path, _ := onlyFile(t, filepath.Join(temp, "kvnode-dropped-*"))
	require.Contains(t, f.Problem(), path)
}

func TestChunksAreListedAndKept(t *testing.T) {
	t.Parallel()
	dir, chunk := t.TempDir(), ref.Sum([]byte("chunk"))
	f := dropped.New(dir, func(error) {})
	w := orders(kv.Entry{Key: "large", Value: ref.Reference{Size: 500, Chunks: chunk[:]}.Encode()})
	w.HasReferences = true
	f.Add(w)
	require.True(t, f.NeedsChunks())
	require.NoError(t, f.Flush())
	require.True(t, f.NeedsChunks())
	path, text := onlyFile(t, dir)
	require.JSONEq(t, `{"key":"large","content":{"hash":"`+strings.Repeat("0", 64)+`","size":500},"chunks":["`+chunk.String()+`"]}`, text)
	require.NoError(t, os.Remove(path))
	require.False(t, f.NeedsChunks())
}

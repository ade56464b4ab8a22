package chunkstore_test

import (
	"os"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/content/chunkstore"
	"github.com/kvnode/kvnode/internal/content/ref"
)

const first, second, third = "the first chunk", "the second chunk", "the third chunk"

func hashOf(text string) ref.Hash { return ref.Sum([]byte(text)) }

func pathOf(d chunkstore.Dir, text string) string {
	name := hashOf(text).String()
	return filepath.Join(d.Path, name[:2], name)
}

// sample returns a copy of the sample of format 1, which has the first two chunks.
func sample(t *testing.T) chunkstore.Dir {
	t.Helper()
	d := chunkstore.Dir{Path: t.TempDir()}
	require.NoError(t, os.CopyFS(d.Path, os.DirFS("testdata/chunks-1")))
	return d
}

func open(t *testing.T, d chunkstore.Dir, maxBytes int64) (s *chunkstore.Store, damaged *int) {
	t.Helper()
	damaged = new(int)
	s, err := chunkstore.Open(d, maxBytes, func(error) { *damaged++ })
	require.NoError(t, err)
	return s, damaged
}

func TestTheSampleOpensWithoutUnfinishedWrites(t *testing.T) {
	d := sample(t)
	require.NoError(t, os.WriteFile(pathOf(d, first)+".tmp", nil, 0o600))
	require.NoError(t, os.WriteFile(pathOf(d, first)+".notes", nil, 0o600))
	s, _ := open(t, d, 0)
	require.Equal(t, chunkstore.Usage{Chunks: 2, Bytes: int64(len(first + second))}, s.Usage())
	data, err := s.Read(hashOf(second))
	require.NoError(t, err)
	require.Equal(t, second, string(data))
	require.NoFileExists(t, pathOf(d, first)+".tmp")
	require.FileExists(t, pathOf(d, first)+".notes")
}

func TestALaterFormatIsRefused(t *testing.T) {
	d := sample(t)
	require.NoError(t, os.WriteFile(filepath.Join(d.Path, "FORMAT"), []byte("kvnode chunks 2\n"), 0o600))
	_, err := chunkstore.Open(d, 0, nil)
	require.ErrorContains(t, err, "start the release that wrote it")
}

func TestACorruptChunkIsDiscardedOrReplaced(t *testing.T) {
	d := sample(t)
	s, damaged := open(t, d, 0)
	require.NoError(t, os.WriteFile(pathOf(d, first), []byte("the worst chunk"), 0o600))
	require.NoError(t, os.Truncate(pathOf(d, second), 3))
	_, err := s.Read(hashOf(first))
	require.ErrorIs(t, err, chunkstore.ErrMissing)
	require.Error(t, s.Ensure(hashOf(first), []byte(third)))
	require.NoFileExists(t, pathOf(d, first))
	require.NoError(t, s.Ensure(hashOf(second), []byte(second)))
	require.Equal(t, 2, *damaged)
	require.Equal(t, chunkstore.Usage{Chunks: 1, Bytes: int64(len(second))}, s.Usage())
}

func TestTheStoreNoticesThatItsDirectoryWasRemoved(t *testing.T) {
	d := sample(t)
	s, _ := open(t, d, 0)
	require.NoError(t, os.RemoveAll(d.Path))
	s.Recheck()
	require.Zero(t, s.Usage())
	require.NoError(t, s.Ensure(hashOf(third), []byte(third)))
	require.FileExists(t, pathOf(d, third))
}

func TestAFullStoreHasRoomAgainAfterASweep(t *testing.T) {
	s, _ := open(t, sample(t), 8<<10)
	require.ErrorIs(t, s.Ensure(hashOf(third), []byte(third)), chunkstore.ErrFull)
	require.NoError(t, s.Ensure(hashOf(first), []byte(first)), "it is there already")
	require.True(t, s.Usage().IsFull)
	s.Mark(func(ref.Hash) bool { return true })
	s.Keep(hashOf(first))
	for text, want := range map[string]int{first: 0, second: len(second)} {
		freed, err := s.Sweep(hashOf(text))
		require.NoError(t, err)
		require.EqualValues(t, want, freed)
	}
	require.NoError(t, s.Ensure(hashOf(third), []byte(third)))
}

func TestChunksLeaveAReserveOnTheDisk(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("not every system reports its free space")
	}
	s, _ := open(t, chunkstore.Dir{Path: t.TempDir(), ReserveBytes: 1 << 62}, 0)
	require.ErrorIs(t, s.Ensure(hashOf(first), []byte(first)), chunkstore.ErrFull)
}

// failingFiles fails all reads while err is set.
type failingFiles struct {
	chunkstore.Dir

	err error
}

func (f *failingFiles) Read(h ref.Hash) ([]byte, error) {
	if f.err != nil {
		return nil, f.err
	}
	return f.Dir.Read(h)
}

func TestAnUnreadableChunkIsMissingUntilItCanBeReadAgain(t *testing.T) {
	files, damaged := &failingFiles{Dir: sample(t), err: syscall.EMFILE}, 0
	s, err := chunkstore.Open(files, 0, func(error) { damaged++ })
	require.NoError(t, err)
	before := s.Usage()
	require.ErrorIs(t, s.Ensure(hashOf(first), nil), syscall.EMFILE)
	files.err = syscall.EACCES
	require.ErrorIs(t, s.Ensure(hashOf(first), nil), chunkstore.ErrMissing)
	s.Recheck()
	require.False(t, s.Has(hashOf(first)))
	require.Equal(t, 1, damaged)
	files.err = nil
	s.Recheck()
	require.Equal(t, before, s.Usage())
}

package chunkstore_test

import (
	"os"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/features/content/chunkstore"
	"github.com/kvnode/kvnode/internal/model/ref"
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
	d := chunkstore.Dir{Path: filepath.Join(t.TempDir(), "content")}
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

func TestACorruptChunkStaysUntilVerifiedBytesReplaceIt(t *testing.T) {
	d := sample(t)
	s, damaged := open(t, d, 0)
	require.NoError(t, os.WriteFile(pathOf(d, first), []byte("the worst chunk"), 0o600))
	require.NoError(t, os.Truncate(pathOf(d, second), 3))
	_, err := s.Read(hashOf(first))
	require.ErrorIs(t, err, chunkstore.ErrMissing)
	require.Error(t, s.Ensure(hashOf(first), []byte(third)))
	require.FileExists(t, pathOf(d, first))
	require.NoError(t, s.Ensure(hashOf(second), []byte(second)))
	require.Equal(t, 2, *damaged)
	require.Equal(t, chunkstore.Usage{Chunks: 1, Bytes: int64(len(second))}, s.Usage())
}

func TestTheStoreNoticesThatItsDirectoryWasRemoved(t *testing.T) {
	d := sample(t)
	s, _ := open(t, d, 0)
	require.NoError(t, os.RemoveAll(d.Path))
	require.NoError(t, s.Recheck())
	require.Zero(t, s.Usage())
	require.NoError(t, s.Ensure(hashOf(third), []byte(third)))
	require.FileExists(t, pathOf(d, third))
	require.FileExists(t, filepath.Join(d.Path, "FORMAT"))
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
	dir := &chunkstore.Dir{Path: filepath.Join(t.TempDir(), "content"), ReserveBytes: 1 << 62}
	s, err := chunkstore.Open(dir, 0, func(error) {})
	require.NoError(t, err)
	require.ErrorIs(t, s.Ensure(hashOf(first), []byte(first)), chunkstore.ErrFull)
	require.True(t, s.Usage().IsFull)
	dir.ReserveBytes = 0
	require.False(t, s.Usage().IsFull, "it notices the room without another write")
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
	for _, cause := range []error{syscall.EACCES, syscall.EIO, syscall.ENOENT} {
		files, damaged := &failingFiles{Dir: sample(t), err: syscall.EMFILE}, 0
		s, err := chunkstore.Open(files, 0, func(error) { damaged++ })
		require.NoError(t, err)
		before := s.Usage()
		require.ErrorIs(t, s.Ensure(hashOf(first), nil), syscall.EMFILE)
		files.err = cause
		require.ErrorIs(t, s.Ensure(hashOf(first), nil), chunkstore.ErrMissing)
		require.NoError(t, s.Recheck())
		require.False(t, s.Has(hashOf(first)))
		require.Equal(t, 1, damaged)
		files.err = nil
		require.NoError(t, s.Recheck())
		require.Equal(t, before, s.Usage(), cause)
	}
}

func TestAFileOfTheWrongSizeIsNotACopy(t *testing.T) {
	d := sample(t)
	require.NoError(t, os.Truncate(pathOf(d, first), 0))
	s, _ := open(t, d, 8<<10)
	require.False(t, s.Has(hashOf(first)))
	require.NoError(t, os.Truncate(pathOf(d, second), 3))
	require.False(t, s.Has(hashOf(second)))
	require.Zero(t, s.Usage().Chunks)

	s, _ = open(t, d, 8<<10)
	require.False(t, s.HasAs(hashOf(second), int32(len(second))))
	require.NoError(t, s.Ensure(hashOf(second), []byte(second)), "it takes the room of the damaged file")
	s.Mark(func(h ref.Hash) bool { return h == hashOf(first) })
	_, err := s.Sweep(hashOf(first))
	require.NoError(t, err)
	require.NoFileExists(t, pathOf(d, first))
	require.NoError(t, s.Ensure(hashOf(third), []byte(third)))
}

func TestABareMountPointIsNotUsed(t *testing.T) {
	d := sample(t)
	running, damaged := open(t, d, 0)
	running.Mark(func(ref.Hash) bool { return true })
	require.NoError(t, os.Rename(d.Path, d.Path+".disk"))
	require.NoError(t, os.Mkdir(d.Path, 0o700))
	started, _ := open(t, d, 0)
	for _, s := range []*chunkstore.Store{running, started} {
		require.ErrorIs(t, s.Ensure(hashOf(third), []byte(third)), chunkstore.ErrNotMounted)
		_, err := s.Read(hashOf(first))
		require.ErrorIs(t, err, chunkstore.ErrNotMounted)
		require.False(t, s.Has(hashOf(first)))
	}
	_, err := running.Sweep(hashOf(first))
	require.ErrorIs(t, err, chunkstore.ErrNotMounted)
	require.True(t, d.MayHaveChunks())

	require.NoError(t, os.Remove(d.Path), "it is still empty")
	require.NoError(t, os.Rename(d.Path+".disk", d.Path))
	for _, s := range []*chunkstore.Store{running, started} {
		require.NoError(t, s.Recheck())
		require.Equal(t, 2, s.Usage().Chunks)
	}
	require.Zero(t, *damaged)
}

func TestANewDiskIsUsedOnceTheMarkerIsRemoved(t *testing.T) {
	d := sample(t)
	s, _ := open(t, d, 0)
	require.NoError(t, os.RemoveAll(d.Path))
	require.NoError(t, os.Mkdir(d.Path, 0o700))
	require.ErrorContains(t, s.Recheck(), "remove "+d.Path+".used")
	require.NoError(t, os.Remove(d.Path+".used"))
	require.NoError(t, s.Ensure(hashOf(third), []byte(third)))
	require.FileExists(t, d.Path+".used")
}

func TestAMountPointThatAnEarlierReleaseWroteToIsNotUsed(t *testing.T) {
	d := sample(t)
	s, _ := open(t, d, 0)
	require.NoError(t, s.Ensure(hashOf(third), []byte(third)))
	require.NoError(t, os.Rename(d.Path, d.Path+".disk"))
	require.NoError(t, os.CopyFS(d.Path, os.DirFS("testdata/chunks-1")))
	s, _ = open(t, d, 0)
	require.ErrorIs(t, s.Ensure(hashOf(third), []byte(third)), chunkstore.ErrNotMounted)

	require.NoError(t, os.Remove(d.Path+".used"))
	require.NoError(t, s.Check())
	require.NoError(t, os.RemoveAll(d.Path))
	require.NoError(t, os.Rename(d.Path+".disk", d.Path))
	require.ErrorIs(t, s.Check(), chunkstore.ErrNotMounted, "it now expects the other directory")
	require.NoError(t, os.Remove(d.Path+".used"))
	require.NoError(t, s.Check())
	require.True(t, s.Has(hashOf(third)))
}

func TestTheSampleOfAMarkerNamesItsDirectory(t *testing.T) {
	require.NoError(t, chunkstore.Dir{Path: "testdata/marked/content"}.Check())
	d := sample(t)
	require.NoError(t, os.CopyFS(filepath.Dir(d.Path), os.DirFS("testdata/marked")))
	require.NoError(t, os.Remove(filepath.Join(d.Path, "id-N4XQ7ZK2M5TRB3WJ6HYDVC2LPA")))
	require.ErrorIs(t, d.Check(), chunkstore.ErrNotMounted)
}

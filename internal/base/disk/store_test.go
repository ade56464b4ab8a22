package disk_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/disk"
)

// open opens a store that reserves nothing, and closes it with the test.
func open(tb testing.TB, dir string) *disk.Store {
	tb.Helper()
	s, err := disk.Open(dir, disk.Options{ReserveBytes: 1})
	require.NoError(tb, err)
	tb.Cleanup(func() { _ = s.Close() })
	return s
}

// set commits one value, synced.
func set(tb testing.TB, s *disk.Store, key, value string) {
	tb.Helper()
	var b disk.Batch
	b.Set([]byte(key), []byte(value))
	require.NoError(tb, s.Commit(&b, true))
}

// content is what a scan of a span shows, in its order.
func content(tb testing.TB, s *disk.Store, from, to []byte) []string {
	tb.Helper()
	var all []string
	require.NoError(tb, s.Scan(from, to, func(key, value []byte) error {
		all = append(all, fmt.Sprintf("%s=%s", key, value))
		return nil
	}))
	return all
}

func TestLookupsReadASnapshotInAnyOrder(t *testing.T) {
	s := open(t, t.TempDir())
	set(t, s, "a", "1")
	set(t, s, "bb", "2")
	s.Lookups(func(get func([]byte) ([]byte, error)) {
		set(t, s, "b", "later")
		last, err := get([]byte("bb"))
		require.NoError(t, err)
		_, err = get([]byte("b"))
		require.ErrorIs(t, err, disk.ErrNotFound)
		first, err := get([]byte("a"))
		require.NoError(t, err)
		require.Equal(t, "1 2", fmt.Sprintf("%s %s", first, last))
	})

	require.NoError(t, s.Close())
	var err error
	s.Lookups(func(get func([]byte) ([]byte, error)) { _, err = get([]byte("a")) })
	require.ErrorIs(t, err, disk.ErrClosed)
}

func TestLaterChangesOfABatchWin(t *testing.T) {
	s := open(t, t.TempDir())
	for _, key := range []string{"a", "b", "c", "d"} {
		set(t, s, key, "old")
	}
	var b disk.Batch
	b.DeleteRange([]byte("b"), []byte("d"))
	b.DeleteRange([]byte("d"), []byte("a"))
	b.Set([]byte("c"), []byte("new"))
	b.Set([]byte("a"), []byte("new"))
	b.Delete([]byte("a"))
	require.Equal(t, 4, b.Len())
	require.Greater(t, b.Size(), len("bdcnewanewa"))
	require.NoError(t, s.Commit(&b, false))
	require.Equal(t, []string{"c=new", "d=old"}, content(t, s, nil, nil))

	b.Reset()
	require.Zero(t, b.Len())
	b.Set([]byte("e"), nil)
	require.NoError(t, s.Commit(&b, false))
	require.NoError(t, s.Commit(&b, true), "a batch can be committed again")
	require.Equal(t, []string{"c=new", "d=old", "e="}, content(t, s, nil, nil))
	require.Equal(t, []string{"d=old"}, content(t, s, []byte("d"), []byte("e")))
}

func TestBuiltBatchIsAtomic(t *testing.T) {
	dir := t.TempDir()
	s, err := disk.Open(dir, disk.Options{ReserveBytes: 1, BufferBytes: 1 << 20, Queue: disk.Span{From: []byte("b"), To: []byte("c")}})
	require.NoError(t, err)
	large := strings.Repeat("v", 1<<20) // more than the buffer holds
	for _, failure := range []error{nil, errors.ErrUnsupported} {
		require.Equal(t, failure, s.Build(0, true, func(b *disk.Batch) error {
			for _, key := range []string{"a", "b", "c"} {
				b.Set([]byte(key), fmt.Append(nil, failure, large))
			}
			return failure
		}))
	}
	require.NoError(t, s.Close())
	all := strings.ReplaceAll(strings.Join(content(t, open(t, dir), nil, nil), " "), large, "")
	require.Equal(t, "a=<nil> b=<nil> c=<nil>", all)
}

func TestGetTellsMissingFromEmpty(t *testing.T) {
	s := open(t, t.TempDir())
	set(t, s, "empty", "")
	value, err := s.Get([]byte("empty"))
	require.NoError(t, err)
	require.Empty(t, value)
	_, err = s.Get([]byte("missing"))
	require.ErrorIs(t, err, disk.ErrNotFound)
}

func TestScanEndsWithTheErrorOfItsCaller(t *testing.T) {
	s := open(t, t.TempDir())
	set(t, s, "a", "1")
	set(t, s, "b", "2")
	enough := errors.New("enough")
	calls := 0
	require.ErrorIs(t, s.Scan(nil, nil, func([]byte, []byte) error { calls++; return enough }), enough)
	require.Equal(t, 1, calls)
}

func TestCloseKeepsWhatWasNotSynced(t *testing.T) {
	dir := t.TempDir()
	s := open(t, dir)
	var b disk.Batch
	b.Set([]byte("a"), []byte("1"))
	require.NoError(t, s.Commit(&b, false))
	require.NoError(t, s.Close())
	for range 3 {
		s, err := disk.Open(dir, disk.Options{ReserveBytes: 1, Report: func(n disk.Notice) { t.Error(n) }})
		require.NoError(t, err)
		require.Equal(t, []string{"a=1"}, content(t, s, nil, nil))
		require.NoError(t, s.Close())
	}
}

func TestClosedStoreRefusesEverything(t *testing.T) {
	s := open(t, t.TempDir())
	require.NoError(t, s.Close())
	require.NoError(t, s.Close())
	var b disk.Batch
	b.Set([]byte("a"), []byte("1"))
	require.ErrorIs(t, s.Commit(&b, false), disk.ErrClosed)
	require.ErrorIs(t, s.Commit(&b, true), disk.ErrClosed)
	_, err := s.Get([]byte("a"))
	require.ErrorIs(t, err, disk.ErrClosed)
	require.ErrorIs(t, s.Scan(nil, nil, nil), disk.ErrClosed)
}

func TestCloseEndsAScan(t *testing.T) {
	s := open(t, t.TempDir())
	set(t, s, "a", "1")
	set(t, s, "b", "2")
	closed := make(chan error)
	err := s.Scan(nil, nil, func([]byte, []byte) error {
		go func() { closed <- s.Close() }()
		require.Eventually(t, func() bool {
			return errors.Is(s.Commit(new(disk.Batch), false), disk.ErrClosed)
		}, waitTimeout, tick)
		return nil
	})
	require.ErrorIs(t, err, disk.ErrClosed)
	require.NoError(t, <-closed)
}

func TestDirectoryHasOneStoreAtATime(t *testing.T) {
	dir := t.TempDir()
	s := open(t, dir)
	link := filepath.Join(t.TempDir(), "link")
	require.NoError(t, os.Symlink(dir, link))
	for _, name := range []string{dir, dir + "/.", link} {
		_, err := disk.Open(name, disk.Options{})
		require.ErrorIs(t, err, disk.ErrInUse)
		require.ErrorContains(t, err, dir)
	}
	set(t, s, "a", "1")
	require.NoError(t, s.Close())
	require.Equal(t, []string{"a=1"}, content(t, open(t, link), nil, nil))
}

func TestDirectoryOfOthersIsRefusedAndLeftAlone(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "letter.txt"), []byte("dear"), 0o600))
	_, err := disk.Open(dir, disk.Options{})
	require.ErrorIs(t, err, disk.ErrForeign)
	require.ErrorContains(t, err, "letter.txt")
	files, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Len(t, files, 1)
}

func TestStoreOfALaterFormatIsRefusedAndLeftAlone(t *testing.T) {
	dir := t.TempDir()
	s := open(t, dir)
	set(t, s, "a", "1")
	require.NoError(t, s.Close())
	marker := filepath.Join(dir, "FORMAT")
	text, err := os.ReadFile(marker)
	require.NoError(t, err)
	require.Equal(t, "kvnode store, format 1\n", string(text))
	require.NoError(t, os.WriteFile(marker, []byte("kvnode store, format 12\n"), 0o600))
	_, err = disk.Open(dir, disk.Options{})
	require.ErrorIs(t, err, disk.ErrLater)
	require.ErrorContains(t, err, "format 12")
	require.ErrorContains(t, err, "up to 2")
	require.NoError(t, os.WriteFile(marker, text, 0o600))
	require.Equal(t, []string{"a=1"}, content(t, open(t, dir), nil, nil))
}

func TestBatchThatIsTooLargeIsRefused(t *testing.T) {
	s := open(t, t.TempDir())
	b := disk.BatchOf(1000)
	b.Set([]byte("small"), make([]byte, 100))
	b.Set([]byte("large"), make([]byte, 1000))
	b.Delete([]byte("a"))
	require.ErrorIs(t, s.Commit(b, true), disk.ErrTooLarge)
	require.Empty(t, content(t, s, nil, nil))
	b.Reset()
	b.Set([]byte("a"), []byte("1"))
	require.NoError(t, s.Commit(b, true))
	require.Equal(t, []string{"a=1"}, content(t, s, nil, nil))
}

func TestLogSeldomGrowsUnderSmallSyncs(t *testing.T) {
	dir := t.TempDir()
	s := open(t, dir)
	sizes := map[int]bool{}
	for i := range 100 {
		set(t, s, keyOf(i), valueOf(i, 1))
		_, size := filesOf(t, dir, ".log")
		sizes[size] = true
	}
	require.Len(t, sizes, 1)
	require.Len(t, content(t, open(t, copyOf(t, dir)), nil, nil), 100)
}

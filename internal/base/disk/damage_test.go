package disk_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/disk"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
)

// numKeys is the number of keys in the stores that get corrupted.
const numKeys = 1600

func keyOf(i int) string { return fmt.Sprintf("key-%06d", i) }

func valueOf(i, version int) string {
	return fmt.Sprintf("%d.%d %s", i, version, strings.Repeat(string(rune('a'+i%26)), 80))
}

// fill writes all keys in a version, some keys a commit, and syncs each commit.
func fill(tb testing.TB, s *disk.Store, version, step int) {
	tb.Helper()
	for i := 0; i < numKeys; i += step {
		var b disk.Batch
		for j := i; j < min(i+step, numKeys); j++ {
			b.Set([]byte(keyOf(j)), []byte(valueOf(j, version)))
		}
		require.NoError(tb, s.Commit(&b, true))
	}
}

// copyOf copies a store's files, as a kill would leave them.
func copyOf(tb testing.TB, dir string) string {
	tb.Helper()
	to := filepath.Join(tb.TempDir(), "store")
	require.NoError(tb, os.CopyFS(to, os.DirFS(dir)))
	return to
}

// flip changes one bit of a file.
func flip(tb testing.TB, name string, at int64) {
	tb.Helper()
	f, err := os.OpenFile(name, os.O_RDWR, 0)
	require.NoError(tb, err)
	defer func() { require.NoError(tb, f.Close()) }()
	one := make([]byte, 1)
	_, err = f.ReadAt(one, at)
	require.NoError(tb, err)
	one[0] ^= 1 << (at % 8)
	_, err = f.WriteAt(one, at)
	require.NoError(tb, err)
}

// sampleOffsets returns offsets throughout a file, denser near boundaries.
func sampleOffsets(size int64) []int64 {
	if size < 4096 {
		return slices.DeleteFunc([]int64{0, size / 3, size * 2 / 3, size - 1}, func(int64) bool { return size == 0 })
	}
	all := []int64{0, 7, size - 1, size - 9, size - 30, size - 60}
	for i := range int64(5) {
		all = append(all, size*i/5+i)
	}
	return testsize.Pick([]int64{0, size / 2, size - 9}, all)
}

// isLost tells whether a damage names a key.
func isLost(d *disk.Damage, key string) bool {
	return d != nil && slices.ContainsFunc(d.Lost, func(s disk.Span) bool {
		return key >= string(s.From) && (s.To == nil || key < string(s.To))
	})
}

// TestEveryFlippedBitIsFoundOrDoesNoHarm has old values in tables and new ones of the first half of
// the keys in the log.
func TestEveryFlippedBitIsFoundOrDoesNoHarm(t *testing.T) {
	testsize.SkipUnderRace(t)
	t.Parallel()
	dir := t.TempDir()
	s := open(t, dir)
	fill(t, s, 1, 100)
	require.NoError(t, s.Close())
	s = open(t, dir)
	for i := range numKeys / 2 {
		var b disk.Batch
		b.Set([]byte(keyOf(i)), []byte(valueOf(i, 2)))
		require.NoError(t, s.Commit(&b, i%50 == 0))
	}
	require.NoError(t, s.Close())

	files, err := filepath.Glob(filepath.Join(dir, "pebble", "*"))
	require.NoError(t, err)
	found := map[string]int{}
	for _, name := range append(files, filepath.Join(dir, "FORMAT")) {
		info, err := os.Stat(name)
		require.NoError(t, err)
		for _, at := range sampleOffsets(info.Size()) {
			damaged := copyOf(t, dir)
			relative, err := filepath.Rel(dir, name)
			require.NoError(t, err)
			flip(t, filepath.Join(damaged, relative), at)
			what := fmt.Sprintf("%s at %d of %d", relative, at, info.Size())
			if d := checkDamaged(t, damaged, what); d != nil {
				found[filepath.Ext(name)]++
			}
		}
	}
	require.Greater(t, found[".sst"], testsize.Pick(2, 5))
	require.Greater(t, found[".log"], testsize.Pick(1, 5))
}

// checkDamaged opens a store with a flipped bit: each key has its newest value, or is named as lost.
func checkDamaged(t *testing.T, dir, what string) *disk.Damage {
	t.Helper()
	var damage *disk.Damage
	s, err := disk.Open(dir, disk.Options{ReserveBytes: 1})
	if err != nil {
		require.ErrorAs(t, err, &damage, what)
		return damage
	}
	defer func() { _ = s.Close() }()
	got := map[string]string{}
	err = s.Scan(nil, nil, func(key, value []byte) error {
		got[string(key)] = string(value)
		return nil
	})
	if err != nil {
		require.ErrorAs(t, err, &damage, what)
	}
	for i := range numKeys {
		key, want := keyOf(i), valueOf(i, 1)
		if i < numKeys/2 {
			want = valueOf(i, 2)
		}
		value, ok := got[key]
		delete(got, key)
		if ok {
			require.Equal(t, want, value, what)
			continue
		}
		require.True(t, isLost(damage, key), "%s: %s is missing in silence", what, key)
		// A newer value may shadow the corruption, in which case only Get finds it.
		if one, err := s.Get([]byte(key)); err == nil {
			require.Equal(t, want, string(one), what)
		} else {
			require.ErrorAs(t, err, new(*disk.Damage), what)
		}
	}
	require.Empty(t, got, what)
	return damage
}

// TestDamageBeforeTheLastSyncIsFoundAfterAKill has few syncs and large batches between them.
func TestDamageBeforeTheLastSyncIsFoundAfterAKill(t *testing.T) {
	testsize.SkipUnderRace(t)
	t.Parallel()
	dir := t.TempDir()
	s := open(t, dir)
	for i := range 12 {
		require.NoError(t, s.Commit(large(i), false))
		if i%4 == 3 {
			require.NoError(t, s.Commit(new(disk.Batch), true))
		}
	}
	// Sync once more, since no marker confirms the data of the last sync.
	set(t, s, "a", "1")
	logs, err := filepath.Glob(filepath.Join(dir, "pebble", "*.log"))
	require.NoError(t, err)
	newest, err := filepath.Rel(dir, slices.Max(logs))
	require.NoError(t, err)
	info, err := os.Stat(filepath.Join(dir, newest))
	require.NoError(t, err)
	for _, at := range []int64{3, 30, 40_000, 100_000} {
		require.Less(t, at, info.Size()/2)
		damaged := copyOf(t, dir)
		flip(t, filepath.Join(damaged, newest), at)
		_, err := disk.Open(damaged, disk.Options{})
		require.ErrorAs(t, err, new(*disk.Damage), "at %d", at)
	}
}

func TestCommitsContinueDespiteDamage(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := open(t, dir)
	for i := range 100 {
		require.NoError(t, s.Commit(large(i), false))
	}
	require.NoError(t, s.Close())
	tables, err := filepath.Glob(filepath.Join(dir, "pebble", "*.sst"))
	require.NoError(t, err)
	require.NotEmpty(t, tables)
	for _, name := range tables {
		flip(t, name, 100)
	}
	var said notices
	s, err = disk.Open(dir, disk.Options{ReserveBytes: 1, Report: said.report})
	require.NoError(t, err)
	for i := range 1000 {
		require.NoError(t, s.Commit(large(i%100), false))
	}
	require.NoError(t, s.Close())
	require.NotEmpty(t, said.all)
	require.LessOrEqual(t, len(said.all), len(tables), "each table is reported once")
}

// Pebble would look for the flipped bit for minutes.
func TestDamageInALargeValueIsFoundQuickly(t *testing.T) {
	testsize.SkipUnderRace(t)
	t.Parallel()
	dir := t.TempDir()
	s := open(t, dir)
	random := rand.NewChaCha8([32]byte{})
	value := make([]byte, 2<<20)
	for _, key := range []string{"a", "b", "c", "d"} {
		_, _ = random.Read(value) // incompressible
		set(t, s, key, string(value))
	}
	require.NoError(t, s.Close())
	tables, err := filepath.Glob(filepath.Join(dir, "pebble", "*.sst"))
	require.NoError(t, err)
	require.NotEmpty(t, tables)
	for _, name := range tables {
		flip(t, name, 1<<20)
	}
	scanned := make(chan error, 1)
	go func() {
		s, err := disk.Open(dir, disk.Options{ReserveBytes: 1})
		if err == nil {
			err = errors.Join(s.Scan(nil, nil, func(_, _ []byte) error { return nil }), s.Close())
		}
		scanned <- err
	}()
	select {
	case err := <-scanned:
		require.ErrorAs(t, err, new(*disk.Damage))
	case <-time.After(30 * time.Second):
		require.Fail(t, "the scan still looks for the bit")
	}
}

func TestMissingFileIsFoundOrDoesNoHarm(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for _, key := range []string{"in a table", "in the log"} {
		s := open(t, dir)
		set(t, s, key, "1")
		require.NoError(t, s.Close())
	}
	names, _ := filesOf(t, dir, "")
	for _, name := range names {
		damaged := copyOf(t, dir)
		require.NoError(t, os.Remove(filepath.Join(damaged, "pebble", filepath.Base(name))))
		tables, _ := filesOf(t, damaged, ".sst")
		s, err := disk.Open(damaged, disk.Options{})
		if err == nil {
			require.Len(t, content(t, s, nil, nil), 2, name)
			require.NoError(t, s.Close())
			continue
		}
		left, _ := filesOf(t, damaged, ".sst")
		require.Subset(t, left, tables, name)
		if filepath.Ext(name) == ".log" {
			_, advised, _ := strings.Cut(err.Error(), "create the empty file ")
			require.NoError(t, os.WriteFile(advised, nil, 0o600))
			require.Equal(t, []string{"in a table=1"}, content(t, open(t, damaged), nil, nil))
		}
	}
}

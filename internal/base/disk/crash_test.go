package disk_test

import (
	"bufio"
	"encoding/binary"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/disk"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
)

// childVariable makes this test binary a process that writes into the store it names until it is killed.
const childVariable = "KVNODE_DISK_TEST_CHILD"

func TestMain(m *testing.M) {
	if dir := os.Getenv(childVariable); dir != "" {
		fmt.Fprintln(os.Stderr, writeForEver(dir))
		os.Exit(1)
	}
	// The tests mostly wait for the disk. The command line can override this.
	if err := flag.Set("test.parallel", "6"); err != nil {
		panic(err)
	}
	os.Exit(m.Run())
}

const numWriters = 8

// writeForEver commits numbers from several goroutines, and prints each once it is synced.
func writeForEver(dir string) error {
	s, err := disk.Open(dir, disk.Options{ReserveBytes: 1})
	if err != nil {
		return err
	}
	failed := make(chan error)
	for writer := range numWriters {
		go func() {
			for i := 0; ; i++ {
				var b disk.Batch
				b.Set(fmt.Appendf(nil, "%d/%08d", writer, i), make([]byte, 1000))
				b.Set(fmt.Appendf(nil, "last/%d", writer), strconv.AppendInt(nil, int64(i), 10))
				if err := s.Commit(&b, i%4 == 0); err != nil {
					failed <- err
				}
				if i%4 == 0 {
					_, _ = fmt.Fprintln(os.Stdout, writer, i)
				}
			}
		}()
	}
	return <-failed
}

func TestKilledProcessKeepsWhatWasSynced(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "new", "store")
	for range 2 {
		child := exec.CommandContext(t.Context(), os.Args[0])
		child.Env = append(os.Environ(), childVariable+"="+dir)
		child.Stderr = os.Stderr
		said, err := child.StdoutPipe()
		require.NoError(t, err)
		require.NoError(t, child.Start())
		lines := bufio.NewScanner(said)
		require.True(t, lines.Scan(), "the child did not begin")
		_, err = disk.Open(dir, disk.Options{})
		require.ErrorIs(t, err, disk.ErrInUse)
		earliest, synced := time.Now().Add(300*time.Millisecond), [numWriters]int{}
		for lines.Scan() {
			var writer, i int
			_, err := fmt.Sscan(lines.Text(), &writer, &i)
			require.NoError(t, err)
			synced[writer] = i
			if slices.Min(synced[:]) > 0 && time.Now().After(earliest) { // a slow disk may keep a writer waiting
				_ = child.Process.Kill()
			}
		}
		require.Error(t, child.Wait())
		require.Positive(t, slices.Min(synced[:]), "the child has failed by itself")

		s := open(t, dir)
		for writer, i := range synced {
			last, err := s.Get(fmt.Appendf(nil, "last/%d", writer))
			require.NoError(t, err)
			n, err := strconv.Atoi(string(last))
			require.NoError(t, err)
			require.GreaterOrEqual(t, n, i)
			for i := range n + 1 {
				_, err := s.Get(fmt.Appendf(nil, "%d/%08d", writer, i))
				require.NoError(t, err)
			}
		}
		require.NoError(t, s.Close())
	}
}

// TestPowerLossKeepsAPrefixOfAllCommits cuts the power at many points. Any unsynced page may
// survive.
func TestPowerLossKeepsAPrefixOfAllCommits(t *testing.T) {
	testsize.SkipUnderRace(t)
	t.Parallel()
	const dir = "/data/store"
	random := rand.New(rand.NewPCG(1, 2))
	files := vfs.NewCrashableMem()
	next := 0
	for range 40 {
		s, err := disk.OpenOn(files, dir, disk.Options{}, waitTimeout)
		require.NoError(t, err)
		found := 0
		require.NoError(t, s.Scan(nil, nil, func(key, value []byte) error {
			require.Equal(t, uint32(found), binary.BigEndian.Uint32(key), "a commit is missing before this one")
			require.Len(t, value, int(key[3])*37)
			found++
			return nil
		}))
		require.GreaterOrEqual(t, found, next, "a synced commit is missing")
		next = found
		synced := next
		for range random.IntN(60) {
			var b disk.Batch
			key := binary.BigEndian.AppendUint32(nil, uint32(next))
			b.Set(key, make([]byte, int(key[3])*37))
			sync := random.IntN(8) == 0
			require.NoError(t, s.Commit(&b, sync))
			next++
			if sync {
				synced = next
			}
		}
		percent := random.IntN(101)
		lost := files.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: percent, RNG: rand.New(rand.NewPCG(3, uint64(next)))})
		require.NoError(t, s.Close())
		files, next = lost, synced
	}
	require.Greater(t, next, 200)
}

// notices collects what a store reports.
type notices struct {
	mu  sync.Mutex
	all []disk.Notice
}

func (n *notices) report(one disk.Notice) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.all = append(n.all, one)
}

func TestTornTailIsCutAndReported(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := open(t, dir)
	set(t, s, "a", "1")
	set(t, s, "b", "2")
	torn := copyOf(t, dir)
	logs, err := filepath.Glob(filepath.Join(torn, "pebble", "*.log"))
	require.NoError(t, err)
	require.NotEmpty(t, logs)
	newest := logs[len(logs)-1] // Pebble removes an obsolete one in the background
	text, err := os.ReadFile(newest)
	require.NoError(t, err)
	// From the end, the WAL has a sync marker, the commit of b, a marker and the commit of a. Cut
	// within b.
	at := lastIndex(text, "b")
	clear(text[at:])
	require.NoError(t, os.WriteFile(newest, text, 0o600))

	var said notices
	s, err = disk.Open(torn, disk.Options{ReserveBytes: 1, Report: said.report})
	require.NoError(t, err)
	defer func() { require.NoError(t, s.Close()) }()
	require.Equal(t, []string{"a=1"}, content(t, s, nil, nil))
	require.Len(t, said.all, 1)
	require.ErrorContains(t, said.all[0].Err, "ends within a commit")
}

// lastIndex returns the offset of a one-letter key in a WAL.
func lastIndex(log []byte, key string) int {
	for i := len(log) - 2; i > 0; i-- {
		if log[i-1] == 1 && string(log[i:i+1]) == key {
			return i
		}
	}
	panic("the log lacks " + key)
}

func TestDamagedStoreIsSetAside(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "store")
	for _, suffix := range []string{".aside-1", ".aside-2"} {
		s := open(t, dir)
		require.Empty(t, content(t, s, nil, nil))
		set(t, s, "a", suffix)
		_, err := disk.SetAside(dir)
		require.ErrorIs(t, err, disk.ErrInUse)
		require.NoError(t, s.Close())
		moved, err := disk.SetAside(dir)
		require.NoError(t, err)
		require.Equal(t, dir+suffix, moved)
		require.Equal(t, []string{"a=" + suffix}, content(t, open(t, moved), nil, nil))
	}
	_, err := disk.SetAside(dir)
	require.ErrorIs(t, err, os.ErrNotExist)
	foreign := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(foreign, "letter.txt"), nil, 0o600))
	_, err = disk.SetAside(foreign)
	require.ErrorIs(t, err, disk.ErrForeign)
}

package plugins_test

import (
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/plugins"
	"github.com/kvnode/kvnode/plugins/examples"
)

// cacheOf returns a cache directory that holds the module's code, and the file that wazero wrote
// there.
func cacheOf(t *testing.T, module []byte) (dir, code string) {
	t.Helper()
	dir = filepath.Join(t.TempDir(), "cache")
	loadFrom(t, dir, module)
	largest := int64(0)
	walk(t, dir, func(path string, info fs.FileInfo) {
		if !info.IsDir() && info.Size() > largest {
			code, largest = path, info.Size()
		}
	})
	return dir, code
}

func walk(t *testing.T, dir string, visit func(path string, info fs.FileInfo)) {
	t.Helper()
	require.NoError(t, filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		visit(path, info)
		return err
	}))
}

// loadFrom loads a module in a new host, as after a restart, and returns the host's log.
func loadFrom(t *testing.T, dir string, module []byte) []record {
	t.Helper()
	log := newRecorder()
	h := newHost(t, plugins.Config{CacheDir: dir, Logger: slog.New(log)})
	m, err := h.Load(t.Context(), module, plugins.Limits{})
	require.NoError(t, err)
	require.Equal(t, "a\nb", string(resolve(t, m, conflict("k", "a", "b")).Value))
	return *log.records
}

// writtenAt is when the newest file below a folder was written.
func writtenAt(t *testing.T, dir string) (at time.Time) {
	t.Helper()
	walk(t, dir, func(_ string, info fs.FileInfo) {
		if !info.IsDir() && info.ModTime().After(at) {
			at = info.ModTime()
		}
	})
	return at
}

// ageByAnHour makes everything in a folder an hour older.
func ageByAnHour(t *testing.T, dir string) {
	t.Helper()
	walk(t, dir, func(path string, info fs.FileInfo) {
		at := info.ModTime().Add(-time.Hour)
		require.NoError(t, os.Chtimes(path, at, at))
	})
}

func TestWhatIsDamagedInTheCacheIsReplaced(t *testing.T) {
	damages := map[string]func(t *testing.T, code string){
		"a file that was cut": func(t *testing.T, code string) {
			t.Helper()
			require.NoError(t, os.Truncate(code, 1000))
		},
		"an empty file": func(t *testing.T, code string) {
			t.Helper()
			require.NoError(t, os.Truncate(code, 0))
		},
		"a wrong address of a function": func(t *testing.T, code string) {
			t.Helper()
			content, err := os.ReadFile(code)
			require.NoError(t, err)
			content[30] ^= 4
			require.NoError(t, os.WriteFile(code, content, 0o600))
		},
		"a folder instead of a file": func(t *testing.T, code string) {
			t.Helper()
			require.NoError(t, os.Remove(code))
			require.NoError(t, os.Mkdir(code, 0o700))
		},
		"a file that is gone": func(t *testing.T, code string) {
			t.Helper()
			require.NoError(t, os.Remove(code))
		},
		"a link to nowhere": func(t *testing.T, code string) {
			t.Helper()
			require.NoError(t, os.Remove(code))
			require.NoError(t, os.Symlink("nowhere", code))
		},
		"a file instead of the module's folder": func(t *testing.T, code string) {
			t.Helper()
			folder := filepath.Dir(filepath.Dir(code))
			require.NoError(t, os.RemoveAll(folder))
			require.NoError(t, os.WriteFile(folder, []byte("x"), 0o600))
		},
	}
	for name, damage := range damages {
		t.Run(name, func(t *testing.T) {
			dir, code := cacheOf(t, examples.Union())
			whole, err := os.ReadFile(code)
			require.NoError(t, err)
			damage(t, code)
			require.Empty(t, loadFrom(t, dir, examples.Union()))
			repaired, err := os.ReadFile(code)
			require.NoError(t, err)
			require.Len(t, repaired, len(whole))
			before := writtenAt(t, dir)
			require.Empty(t, loadFrom(t, dir, examples.Union()))
			require.Equal(t, before, writtenAt(t, dir), "the next start compiles nothing")
		})
	}
}

func TestTheCacheEvictsTheLeastRecentlyUsed(t *testing.T) {
	dir, needed := cacheOf(t, examples.Union())
	ageByAnHour(t, dir)
	loadFrom(t, dir, examples.Trap())
	ageByAnHour(t, dir)
	loadFrom(t, dir, examples.Union())
	stat, err := os.Stat(needed)
	require.NoError(t, err)
	large := filepath.Join(dir, "wazero-before", "large")
	require.NoError(t, os.Mkdir(filepath.Dir(large), 0o700))
	require.NoError(t, os.WriteFile(large, nil, 0o600))
	require.NoError(t, os.Truncate(large, 1<<30-stat.Size()-100))
	newHost(t, plugins.Config{CacheDir: dir})
	require.FileExists(t, needed, "it was written first, and used last")
	files := 0
	walk(t, dir, func(_ string, info fs.FileInfo) {
		if info.Size() > 1000 && !info.IsDir() {
			files++
		}
	})
	require.Equal(t, 2, files, "the other module's code is gone")
}

func TestTheCacheIsTrimmedWhileTheHostRuns(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "cache")
	h := newHost(t, plugins.Config{CacheDir: dir})
	large := filepath.Join(dir, "wazero-modules", "large")
	require.NoError(t, os.Mkdir(filepath.Dir(large), 0o700))
	require.NoError(t, os.WriteFile(large, nil, 0o600))
	require.NoError(t, os.Truncate(large, 1<<30))
	ageByAnHour(t, dir)
	_, err := h.Load(t.Context(), examples.Union(), plugins.Limits{})
	require.NoError(t, err)
	require.NoFileExists(t, large)
	kept, err := os.ReadDir(filepath.Dir(large))
	require.NoError(t, err)
	require.Len(t, kept, 1, "the new module's code stays")
}

func TestAnUnwritableCacheIsBypassed(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "cache")
	log := newRecorder()
	h := newHost(t, plugins.Config{CacheDir: dir, Logger: slog.New(log)})
	require.NoError(t, os.WriteFile(filepath.Join(dir, "wazero-modules"), []byte("a file where a folder has to be"), 0o600))
	m, err := h.Load(t.Context(), examples.Union(), plugins.Limits{})
	require.NoError(t, err)
	require.Equal(t, "a\nb", string(resolve(t, m, conflict("k", "a", "b")).Value))
	require.Len(t, *log.records, 1)
	require.Contains(t, string((*log.records)[0]), "compilation cache not usable")
}

func TestHostsShareACache(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "cache")
	var hosts sync.WaitGroup
	for range 8 {
		log := newRecorder()
		h := newHost(t, plugins.Config{CacheDir: dir, Logger: slog.New(log)})
		hosts.Go(func() {
			for range 5 {
				if _, err := h.Check(t.Context(), examples.Union(), plugins.Limits{}); err != nil {
					t.Error(err)
				}
			}
			if len(*log.records) > 0 {
				t.Error(*log.records)
			}
		})
	}
	hosts.Wait()
	left, err := filepath.Glob(filepath.Join(dir, "wazero-modules", "*"))
	require.NoError(t, err)
	require.Len(t, left, 1, "nothing but the module's folder")
}

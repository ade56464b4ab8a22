package plugins

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/zeebo/xxh3"
)

const (
	// maxCacheBytes is the size to which the cache directory is trimmed when a host starts, and
	// whenever it adds a module. Evicted modules are compiled again on demand. A plugin in Go takes about 20 MB.
	maxCacheBytes = 1 << 30

	cacheFolder  = "wazero-modules" // in the cache directory; has one folder per module
	checksumFile = "seal"           // the checksum file in a module's folder, written last
)

// compileCached loads compiled code from the cache, or compiles and stores it. If the cache fails,
// it compiles without it: the cache must never decide whether a module runs.
func (h *Host) compileCached(ctx context.Context, m *Module, code []byte) error {
	cached := cachedCodeOf(h.config.CacheDir, code)
	if cached.intact() {
		if h.compileWith(ctx, m, code, cached.dir) == nil {
			cached.touch()
			return nil
		}
		if err := m.closeRuntime(ctx); err != nil {
			return err
		}
	}
	failed := h.compileInto(ctx, m, code, cached)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if m.compiled == nil {
		if err := h.compileWith(ctx, m, code, ""); err != nil {
			return err
		}
	}
	if failed != nil {
		h.config.Logger.Warn("compilation cache not usable", "directory", h.config.CacheDir, "error", failed)
	}
	return nil
}

// compileInto compiles m and stores the code in the cache. If only storing fails, m is still
// compiled.
func (h *Host) compileInto(ctx context.Context, m *Module, code []byte, cached cachedCode) (err error) {
	fresh, err := cached.begin()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(fresh)) }()
	if err := h.compileWith(ctx, m, code, fresh); err != nil {
		return errors.Join(err, m.closeRuntime(ctx))
	}
	if err := cached.replace(fresh); err != nil {
		return err
	}
	return trimCache(h.config.CacheDir)
}

// cachedCode is the folder that holds one module's compiled code. wazero writes the code and
// detects some corruption, but not the kind that would change a jump target. The folder therefore
// includes a checksum of its files, and is used only if that matches. Its modification time is the
// time of its last use.
type cachedCode struct{ dir string }

func cachedCodeOf(cacheDir string, module []byte) cachedCode {
	sum := sha256.Sum256(module)
	return cachedCode{filepath.Join(cacheDir, cacheFolder, hex.EncodeToString(sum[:]))}
}

// intact reports whether the folder exists and matches its checksum.
func (c cachedCode) intact() bool {
	stored, err := os.ReadFile(filepath.Join(c.dir, checksumFile))
	if err != nil {
		return false
	}
	sum, err := sumFiles(c.dir)
	return err == nil && string(stored) == string(sum)
}

// touch records a use. The error is ignored: in a read-only cache, nothing is evicted either.
func (c cachedCode) touch() {
	now := time.Now()
	_ = os.Chtimes(c.dir, now, now)
}

// begin creates a temporary folder next to the final one, so that other processes never see
// incomplete code.
func (c cachedCode) begin() (fresh string, err error) {
	parent := filepath.Dir(c.dir)
	if err := os.MkdirAll(parent, 0o700); err != nil {
		return "", err
	}
	return os.MkdirTemp(parent, "new-")
}

// replace writes the checksum into the temporary folder fresh, and renames that folder into place.
// It replaces an existing folder only if that is corrupt.
func (c cachedCode) replace(fresh string) error {
	sum, err := sumFiles(fresh)
	if err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(fresh, checksumFile), sum, 0o600); err != nil {
		return err
	}
	if os.Rename(fresh, c.dir) == nil || c.intact() { // or another process got there first
		return nil
	}
	return cmp.Or(os.RemoveAll(c.dir), os.Rename(fresh, c.dir))
}

// sumFiles hashes the names and contents of all files except the checksum file.
func sumFiles(dir string) ([]byte, error) {
	h := xxh3.New()
	err := fs.WalkDir(os.DirFS(dir), ".", func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || path == checksumFile {
			return err
		}
		content, err := os.ReadFile(filepath.Join(dir, path))
		if err != nil {
			return err
		}
		_, err = fmt.Fprintf(h, "%s %d %s", path, len(content), content)
		return err
	})
	return binary.BigEndian.AppendUint64(nil, h.Sum64()), err
}

// cacheEntry is the unit of eviction.
type cacheEntry struct {
	path string
	size int64
	used time.Time
}

// trimCache evicts the least recently used entries until the rest fit in maxCacheBytes. Nothing
// else removes the code of uninstalled modules or of other compiler versions.
func trimCache(dir string) error {
	all, err := listCache(dir, os.ReadDir)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrCacheDir, err)
	}
	slices.SortFunc(all, func(a, b cacheEntry) int { return cmp.Or(b.used.Compare(a.used), cmp.Compare(a.path, b.path)) })
	total := int64(0)
	for _, c := range all {
		if total += c.size; total <= maxCacheBytes {
			continue
		}
		if err := os.RemoveAll(c.path); err != nil {
			return fmt.Errorf("%w: %w", ErrCacheDir, err)
		}
	}
	return nil
}

// listCache lists the modules' folders, and the loose files that the first release left in wazero's
// own folders. It skips entries that another host removes concurrently.
func listCache(dir string, readDir func(string) ([]os.DirEntry, error)) (all []cacheEntry, err error) {
	folders, err := readDir(dir)
	for _, f := range folders {
		if !f.IsDir() || !strings.HasPrefix(f.Name(), "wazero-") {
			continue
		}
		folder := filepath.Join(dir, f.Name())
		entries, failed := readDir(folder)
		if !errors.Is(failed, fs.ErrNotExist) {
			err = errors.Join(err, failed)
		}
		for _, e := range entries {
			if info, failed := e.Info(); failed == nil {
				path := filepath.Join(folder, e.Name())
				all = append(all, cacheEntry{path: path, size: sizeOf(path), used: info.ModTime()})
			}
		}
	}
	return all, err
}

// sizeOf is the size of a file, or of all files below a folder.
func sizeOf(path string) (size int64) {
	_ = filepath.WalkDir(path, func(_ string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return nil //nolint:nilerr // a file that has vanished has no size
		}
		if info, err := d.Info(); err == nil {
			size += info.Size()
		}
		return nil
	})
	return size
}

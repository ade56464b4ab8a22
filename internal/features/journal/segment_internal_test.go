package journal

import (
	"bytes"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
)

// flakyFile fails its first read.
type flakyFile struct {
	io.ReaderAt

	hasFailed bool
}

func (f *flakyFile) ReadAt(p []byte, at int64) (int, error) {
	if !f.hasFailed {
		f.hasFailed = true
		return 0, &fs.PathError{Op: "read", Err: syscall.EIO}
	}
	return f.ReaderAt.ReadAt(p, at)
}

// A file without an intact record is deleted, unless reading it has returned an error.
func TestFailedReadIsNotTakenForDamage(t *testing.T) {
	cfg := Config{Dir: t.TempDir(), Now: time.Now, IsLow: func() bool { return false }, Report: func(error) {}}
	l := Open(cfg)
	l.Add(Head{ID: "1", Table: "t", Key: "k", Epoch: 1, Position: 1, Rank: Plain + 1}, &kv.Conflict{}, true)
	l.Maintain()
	text, err := os.ReadFile(filepath.Join(cfg.Dir, l.segments[0].name))
	require.NoError(t, err)
	_, err = readRecords(&flakyFile{ReaderAt: bytes.NewReader(text)}, int64(len(fileHeader)), int64(len(text)), func(*item, int64) {})
	require.ErrorIs(t, err, syscall.EIO)
}

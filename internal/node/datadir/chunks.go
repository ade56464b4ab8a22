package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/kvnode/kvnode/internal/base/durable"
	"github.com/kvnode/kvnode/internal/base/format/dirlayout"
	"github.com/kvnode/kvnode/internal/features/content/chunkstore"
)

// A node that has chunks but an empty store has lost their references, perhaps only to a wrong
// mount. Garbage collection would make that permanent. So the node writes keepFile, and reports
// lost keys while that exists. It removes the file itself only if it catches up from a ready member
// in the same start.
const keepFile = dirlayout.Content + ".keep"

func (d *Dir) keepPath() string { return filepath.Join(d.cfg.Path, keepFile) }

// protectChunks writes keepFile if there are chunks, or may be once their disk works. It must precede
// the first write to an empty store.
func (d *Dir) protectChunks() error {
	if !(chunkstore.Dir{Path: filepath.Join(d.cfg.Path, dirlayout.Content)}).MayHaveChunks() {
		return nil
	}
	if err := durable.WriteFile(d.keepPath(), []byte(d.keepAdvice()+"\n")); err != nil {
		return fmt.Errorf("protect the chunks of content tables: %w", err)
	}
	d.mu.Lock()
	defer d.unlock()
	d.loss.keepFile = d.keepPath()
	return nil
}

// keepsChunks reports whether keepFile exists.
func (d *Dir) keepsChunks() bool {
	_, err := os.Lstat(d.keepPath())
	return !errors.Is(err, fs.ErrNotExist)
}

func (d *Dir) keepAdvice() string {
	return "the node started with chunks of content tables but without their keys, so no member collects garbage: " +
		"put the directory store back, let the node join its cluster, or restore a backup; then remove " + d.keepPath() + " if it is still there"
}

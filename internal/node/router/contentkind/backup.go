package contentkind

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/kvnode/kvnode/internal/features/content/source"
	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/internal/model/increment"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/model/mediatype"
	"github.com/kvnode/kvnode/internal/model/ref"
	"github.com/kvnode/kvnode/internal/node/router"
	"github.com/kvnode/kvnode/kv"
)

// Backup implements router.Kind. As with other eventual tables, each key is saved as it is when the
// backup reaches it.
func (k *Kind) Backup(ctx context.Context, named []string, _ bool) (router.Snapshot, error) {
	l, err := k.readyLink(ctx)
	if err != nil {
		return nil, err
	}
	return section{link: l, names: slices.DeleteFunc(l.tableNames(), func(name string) bool {
		_, isTaken := l.engine.Whose(name)
		return isTaken || len(named) > 0 && !slices.Contains(named, name)
	})}, nil
}

// section is the content tables of a backup.
type section struct {
	link  *Link
	names []string
}

func (s section) Names() []string      { return s.names }
func (section) HasWatchPrevious() bool { return false }
func (section) HasIndexesOrBags() bool { return false }
func (section) HasEachIndexes() bool   { return false }
func (section) HasRedisTables() bool   { return false }
func (section) HasShards() bool        { return false }
func (section) Close()                 {}

func (s section) Write(ctx context.Context, to *archive.Writer) error {
	for _, name := range s.names {
		b := tableBackup{link: s.link, to: to, written: map[ref.Hash]struct{}{}}
		if err := b.writeTable(ctx, name); err != nil {
			return fmt.Errorf("back up table %s: %w", name, err)
		}
	}
	return nil
}

func (s section) WriteIncrement(ctx context.Context, to *increment.Writer) error {
	for _, name := range s.names {
		if err := s.link.engine.WriteContentIncrement(ctx, to, name, s.link.replaceReferences); err != nil {
			return fmt.Errorf("back up table %s: %w", name, err)
		}
	}
	return nil
}

// tableBackup writes one table, with each of its chunks once.
type tableBackup struct {
	link    *Link
	to      *archive.Writer
	written map[ref.Hash]struct{}
}

func (b tableBackup) writeTable(ctx context.Context, name string) error {
	about, keys, err := b.link.source.Export(name)
	if err != nil || !kinds.Has(about.Options, kinds.References) {
		return fmt.Errorf("%w (the table was dropped during the backup)", kv.ErrNotReady)
	}
	if err := b.to.Write(archive.Record{ContentTable: &about}); err != nil {
		return err
	}
	for read := range keys {
		if err := errors.Join(ctx.Err(), b.writeKey(ctx, read)); err != nil {
			return err
		}
	}
	return nil
}

// writeKey reads a key again if a chunk is gone, because its value may have been replaced.
func (b tableBackup) writeKey(ctx context.Context, read source.ReadEntry) error {
	for e := read(); e != nil; {
		err := b.writeEntry(ctx, *e)
		if !errors.Is(err, kv.ErrContentLost) && !errors.Is(err, kv.ErrContentUnavailable) {
			return err
		}
		failed := e
		if e = read(); e != nil && slices.EqualFunc(e.Versions, failed.Versions, archive.Version.Equals) {
			return fmt.Errorf("key %.64q: %w", e.Key, err)
		}
	}
	return nil
}

func (b tableBackup) writeEntry(ctx context.Context, e archive.Entry) error {
	if err := b.link.replaceReferences(&e); err != nil {
		return err
	}
	for c := range (increment.Record{Entry: &e}).Chunks() {
		if _, isWritten := b.written[c.Hash]; isWritten {
			continue
		}
		data, err := b.link.fetchChunk(ctx, c)
		if err != nil {
			return err
		}
		b.written[c.Hash] = struct{}{}
		if err := b.to.Write(archive.Record{Chunk: &archive.Chunk{Data: data, Slot: c.Slot}}); err != nil {
			return err
		}
	}
	return b.to.Write(archive.Record{ContentEntry: &e})
}

// replaceReferences gives an entry new versions, which have the form of a backup.
func (l *Link) replaceReferences(e *archive.Entry) error {
	if e.Base != nil && ref.Is(e.Base.Value) {
		e.Base = nil // its chunks are garbage
	}
	e.Versions = slices.Clone(e.Versions)
	for i := range e.Versions {
		v := &e.Versions[i]
		r, isChunked, err := l.reference(v.Value)
		if err != nil {
			return err
		}
		v.Value, v.ContentType = ref.CutType(v.Value)
		v.ContentType, _ = mediatype.Normalize(v.ContentType) // as in hideValue
		if isChunked {
			v.Value, v.Chunked = nil, &archive.Chunked{Hash: r.Hash, Size: r.Size, Chunks: r.Chunks}
		}
	}
	return nil
}

// WriteChunk writes the bytes of a chunk for a continuous backup, whose user may read all tables.
func (k *Kind) WriteChunk(ctx context.Context, w io.Writer, c ref.Chunk) error {
	if c.Size <= 0 || c.Size > ref.ChunkBytes {
		return fmt.Errorf("%w: no chunk has %d bytes", kv.ErrBadOption, c.Size)
	}
	l, err := k.readyLink(ctx)
	if err != nil {
		return err
	}
	data, err := l.fetchChunk(ctx, c)
	if err == nil {
		_, err = w.Write(data)
	}
	return err
}

func (l *Link) fetchChunk(ctx context.Context, c ref.Chunk) ([]byte, error) {
	n, err := l.start()
	if err != nil {
		return nil, err
	}
	return n.Fetch(ctx, c)
}

package contentkind

import (
	"bytes"
	"cmp"
	"context"
	"io"
	"iter"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/kvnode/kvnode/internal/features/content"
	"github.com/kvnode/kvnode/internal/features/content/source"
	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/model/ref"
	"github.com/kvnode/kvnode/internal/node/router"
	"github.com/kvnode/kvnode/kv"
)

// CheckRestore implements router.Kind. The engine checks content tables like its others.
func (*Kind) CheckRestore(context.Context, archive.TableContents, kv.RestoreMode) error {
	return nil
}

// PrepareRestore implements router.Kind. It makes sure that the chunk store can be opened.
func (k *Kind) PrepareRestore(context.Context) error {
	_, err := k.link.Load().start()
	return err
}

// PlanRestore implements router.Kind.
func (k *Kind) PlanRestore(ctx context.Context, backup io.Reader, o kv.RestoreOptions) (router.RestoreFunc, error) {
	plan, err := k.planRoom(ctx, backup, o)
	if err != nil {
		return nil, err
	}
	return func(ctx context.Context, backup io.ReadSeeker, to source.Restorer) ([]kv.RestoredTable, error) {
		return k.restore(ctx, backup, plan, to)
	}, nil
}

// restore restores the tables of a plan. Each is a series of puts, each of a batch of keys. The plan is
// made again before the first table, since the other kinds have taken their room, and before each drop.
func (k *Kind) restore(ctx context.Context, backup io.Reader, plan roomPlan, to source.Restorer) (all []kv.RestoredTable, err error) {
	next, stop := iter.Pull2(archive.Read(backup))
	defer stop()
	from := &records{next: next}
	for from.advance(); from.err == nil && from.hasRecord; {
		about := from.ContentTable
		from.advance()
		if about == nil || len(plan.tables) == 0 || plan.tables[0].Name != about.Name {
			continue
		}
		table := plan.tables[0]
		if len(all) == 0 || slices.Contains(plan.dropsFirst, table.Name) {
			if err := k.replanRoom(ctx, &plan); err != nil {
				return all, err
			}
		}
		plan.tables = plan.tables[1:]
		changed, err := to.Restore(ctx, table.Name, slices.Contains(plan.dropsFirst, table.Name), func(target source.Target) error {
			return k.fill(ctx, table, from, target)
		})
		if all = append(all, changed...); err != nil {
			return all, err
		}
	}
	return all, from.err
}

func (k *Kind) fill(ctx context.Context, table content.Incoming, from *records, target source.Target) error {
	if err := k.awaitRoom(ctx, table); err != nil {
		return err
	}
	r := tableRestore{from: from, name: table.Name}
	return r.run(ctx, k.link.Load(), target)
}

// records is a cursor in a backup.
type records struct {
	archive.Record

	next      func() (archive.Record, error, bool)
	hasRecord bool
	err       error
}

func (r *records) advance() { r.Record, r.err, r.hasRecord = r.next() }

func (r *records) isInTable() bool { return r.hasRecord && r.err == nil && r.ContentTable == nil }

// tableRestore fills one table.
type tableRestore struct {
	from *records
	name string
	to   source.Target
	// pins keeps all chunks of the table open: a later key may need one that came with a key that
	// has expired or has been overwritten.
	pins openPut
}

func (r *tableRestore) run(ctx context.Context, l *Link, to source.Target) (err error) {
	t := &Table{link: l, options: kv.TableOptions{Copies: to.Copies}}
	r.to = to
	if r.pins, err = t.begin(ctx, to.Name, kv.AckAll); err != nil {
		return err
	}
	defer r.pins.Close()
	for err == nil && r.from.isInTable() {
		err = r.putBatch(ctx, t)
	}
	return cmp.Or(err, r.from.err) // the table must not become current without the rest
}

func (r *tableRestore) putBatch(ctx context.Context, t *Table) error {
	p, err := t.begin(ctx, r.to.Name, kv.AckAll)
	if err != nil {
		return err
	}
	defer p.Close()
	entries, err := r.readBatch(ctx, p)
	keys := make([]string, len(entries))
	for i := 0; err == nil && i < len(entries); i++ {
		keys[i] = string(entries[i].Key)
		err = r.convert(ctx, p, entries[i])
	}
	if err == nil {
		err = r.to.Import(ctx, entries)
	}
	if err == nil {
		_, err = p.Confirm(ctx, keys...)
	}
	return err
}

// readBatch returns the next entries, and stores the chunks that come before them.
func (r *tableRestore) readBatch(ctx context.Context, p openPut) (entries []archive.Entry, err error) {
	stores, storing := errgroup.WithContext(ctx)
	stores.SetLimit(content.ChunksInFlight)
	for size := 0; r.from.isInTable() && storing.Err() == nil && size < backend.RestoreBytes && len(entries) < backend.RestoreKeys; r.from.advance() {
		if e := r.from.ContentEntry; e != nil {
			entries, size = append(entries, *e), size+sizeOf(e)
		}
		if chunk := r.from.Chunk; chunk != nil {
			stores.Go(func() error {
				c := ref.Chunk{Hash: ref.Sum(chunk.Data), Size: int32(len(chunk.Data)), Slot: chunk.Slot}
				r.pins.Pin(c.Hash)
				return p.Add(storing, c, chunk.Data)
			})
		}
	}
	return entries, cmp.Or(stores.Wait(), ctx.Err())
}

func sizeOf(e *archive.Entry) (size int) {
	for _, v := range e.Versions {
		size += len(v.Value)
		if v.Chunked != nil {
			size += len(v.Chunked.Chunks)
		}
	}
	return size
}

// convert replaces the values of an entry by what the table stores.
func (r *tableRestore) convert(ctx context.Context, p openPut, e archive.Entry) (err error) {
	there, _ := p.link.engine.Get(source.WithReferences(ctx), r.name, string(e.Key)) // usually it is absent
	for i := 0; err == nil && i < len(e.Versions); i++ {
		v := &e.Versions[i]
		switch {
		case v.Chunked != nil:
			v.Value = p.referenceTo(v.Chunked, there.Siblings)
			err = p.reuse(ctx, v.Value)
		case ref.Is(v.Value):
			v.Value, err = p.store(ctx, v.Value)
		}
		v.Value = ref.WithType(v.Value, v.ContentType)
	}
	return err
}

// referenceTo prefers a reference that the key has, so that equal content does not become a sibling
// merely because the marker or the content key has changed.
func (p openPut) referenceTo(value *archive.Chunked, siblings []kv.Version) []byte {
	for _, v := range siblings {
		if r, isChunked, _ := p.link.reference(v.Value); isChunked && bytes.Equal(r.Chunks, value.Chunks) {
			return r.Encode() // without the sibling's type
		}
	}
	return ref.Reference{Marker: p.marker, Hash: value.Hash, Size: value.Size, Chunks: value.Chunks}.Encode()
}

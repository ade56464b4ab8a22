package continuous

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/internal/model/increment"
	"github.com/kvnode/kvnode/internal/model/ref"
	"github.com/kvnode/kvnode/kv"
)

const (
	// maxInlineBytes lets an ordinary increment cost one upload.
	maxInlineBytes = 256 << 10
	partBytes      = 4 << 20
	chunksPerList  = 1 << 14
	// numChunkRequests is how many chunks are fetched at once. The node reserves memory for each request as for a backup.
	numChunkRequests = 2
)

// Node is a node, or a client of some.
type Node interface {
	BackupIncrement(ctx context.Context, w io.Writer, r increment.Request) error
}

// answer is a whole increment. It is read before anything is uploaded, so a slow destination never occupies the node.
type answer struct {
	spool       spool
	head        *archive.Head
	summary     *increment.Summary
	wholeTables []*increment.Table
}

// ask returns an answer whose spool the caller must close.
func ask(ctx context.Context, node Node, request increment.Request) (*answer, error) {
	a := new(answer)
	err := node.BackupIncrement(ctx, &a.spool, request)
	if err == nil {
		err = a.each(func(r increment.Record) error {
			a.head, a.summary = cmp.Or(a.head, r.Head), r.Summary
			if r.Table != nil && r.Table.IsWhole {
				a.wholeTables = append(a.wholeTables, r.Table)
			}
			return nil
		})
	}
	if err != nil {
		a.spool.close()
		return nil, fmt.Errorf("read from the cluster: %w", err)
	}
	a.summary = new(a.summary.Completed(request.Since.Tables))
	return a, nil
}

func (a *answer) each(visit func(increment.Record) error) error {
	return each(increment.Read(a.spool.section(0, a.spool.size)), visit)
}

// upload stores one answer.
type upload struct {
	follower *Follower
	to       Destination
	answer   *answer
	// isBeside is set for a full backup beside the increments.
	isBeside bool
	// lastMarks names the file of marks to which the next one links.
	lastMarks string
	// skipsLost keeps one value that the cluster has lost from stopping the backup of all others. It is set only for a
	// second attempt, because the value may merely have been replaced since the answer.
	skipsLost bool

	out        stream
	table      string
	unlisted   []usedChunk
	chunkBytes atomic.Int64
}

// run uploads the answer for the entry with a number, or a later one.
func (u *upload) run(ctx context.Context, number uint64) (stream, error) {
	const idLength = 16
	u.to = u.follower.cfg.Destination
	u.out.ID = fmt.Sprintf("%09d-%s", number, strings.ToLower(rand.Text()[:idLength]))
	u.out.HasLinkedMarks = true
	err := u.storeChunksAndMarks(ctx)
	if err == nil {
		err = u.storeData(ctx)
	}
	if err != nil {
		u.to.discard(ctx, &u.out)
	}
	u.out.Bytes = u.answer.spool.size + u.chunkBytes.Load()
	return u.out, err
}

// discard tries to remove a stream that no entry names. Otherwise repeated attempts would fill the destination.
func (d Destination) discard(ctx context.Context, s *stream) {
	for _, name := range s.files() {
		if d.Store.Remove(ctx, name) != nil {
			return // it goes with its generation
		}
	}
}

func (u *upload) addFile(ctx context.Context, folder string, count *int, data []byte) error {
	*count++
	return u.to.write(ctx, u.out.file(folder, *count-1), data)
}

func (u *upload) storeData(ctx context.Context) (err error) {
	from := &u.answer.spool
	if from.size <= maxInlineBytes && !u.isBeside {
		u.out.Inline, err = from.read(0, from.size)
		return err
	}
	for at := int64(0); at < from.size && err == nil; at += partBytes {
		var part []byte
		if part, err = from.read(at, min(at+partBytes, from.size)); err == nil {
			err = u.addFile(ctx, dataFolder, &u.out.NumData, part)
		}
	}
	return err
}

func (u *upload) storeChunksAndMarks(ctx context.Context) error {
	transfers, running := errgroup.WithContext(ctx)
	transfers.SetLimit(numTransfers)
	err := u.answer.each(func(r increment.Record) error {
		switch {
		case r.Table != nil:
			u.table = r.Table.Definition.Name
		case r.Erasures != nil:
			return u.storeMarks(ctx, r.Erasures)
		}
		return u.startChunks(running, transfers, r)
	})
	if err := cmp.Or(transfers.Wait(), err); err != nil {
		return err
	}
	return u.listChunks(ctx, 1)
}

func (u *upload) storeMarks(ctx context.Context, marks *archive.Erasures) error {
	file := marksFile{Erasures: *marks, IsLinked: true, Previous: u.lastMarks}
	u.lastMarks = u.out.file(erasuresFolder, u.out.NumErasures)
	return u.addFile(ctx, erasuresFolder, &u.out.NumErasures, increment.Encode(file))
}

func (u *upload) startChunks(ctx context.Context, transfers *errgroup.Group, r increment.Record) error {
	for c := range r.Chunks() {
		id, table := u.to.Key.chunkID(c.Hash), u.table
		u.follower.used.add(id)
		u.unlisted = append(u.unlisted, newUsedChunk(id, u.to.Key.storedSize(int64(c.Size))))
		transfers.Go(func() error {
			_, err, _ := u.follower.chunkUploads.Do(id.String(), func() (any, error) { return nil, u.storeChunk(ctx, c, id) })
			switch {
			case u.skipsLost && errors.Is(err, kv.ErrContentLost):
				u.follower.cfg.Log.Warn("the cluster has lost a value that the backup lacks: put or delete its key", "table", table, "key", string(r.Entry.Key))
			case err != nil:
				return fmt.Errorf("key %.64q of table %s: %w", r.Entry.Key, table, err)
			}
			return nil
		})
		if err := cmp.Or(ctx.Err(), u.listChunks(ctx, chunksPerList)); err != nil {
			return err
		}
	}
	return nil
}

// listChunks stores the list of used chunks, if it has reached a length.
func (u *upload) listChunks(ctx context.Context, atLeast int) error {
	if len(u.unlisted) < atLeast {
		return nil
	}
	list := increment.Encode(u.unlisted)
	u.unlisted = u.unlisted[:0]
	return u.addFile(ctx, usesFolder, &u.out.NumUses, list)
}

// hasChunk reports whether the destination has a chunk that can be used, as far as that is known without reading it.
func (u *upload) hasChunk(ctx context.Context, c ref.Chunk, id ref.Hash) (bool, error) {
	file, err := u.to.Store.Stat(ctx, chunkName(id))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return false, nil
	case err != nil:
		return false, err
	}
	isWhole := file.Size == u.to.Key.storedSize(int64(c.Size))
	return isWhole && !file.IsArchived && !u.follower.badChunks.has(id), nil
}

func (u *upload) storeChunk(ctx context.Context, c ref.Chunk, id ref.Hash) error {
	if isStored, err := u.hasChunk(ctx, c, id); isStored || err != nil {
		return err
	}
	var data bytes.Buffer
	u.follower.chunkRequests <- struct{}{}
	err := u.follower.cfg.Node.BackupIncrement(ctx, &data, increment.Request{Operation: increment.Chunk, Chunk: c})
	<-u.follower.chunkRequests
	switch {
	case err != nil:
		return err
	case ref.Sum(data.Bytes()) != c.Hash:
		return errors.New("the node has sent a damaged chunk")
	}
	u.chunkBytes.Add(int64(data.Len()))
	if err := u.to.write(ctx, chunkName(id), data.Bytes()); err != nil {
		return err
	}
	u.follower.badChunks.remove(id)
	return nil
}

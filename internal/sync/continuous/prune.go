package continuous

import (
	"cmp"
	"context"
	"hash/maphash"
	"path"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/kvnode/kvnode/internal/model/ref"
	"github.com/kvnode/kvnode/internal/sync/continuous/objects"
)

// timeSinceOldestEnded returns the age of the oldest generation's successor, or 0 if it has none. If that began while the
// clock was a year ahead or behind, the next one counts instead.
func timeSinceOldestEnded(all []*entry, now time.Time) time.Duration {
	oldest := time.UnixMilli(all[len(all)-1].Generation.Began)
	for _, e := range slices.Backward(all[:len(all)-1]) {
		began := time.UnixMilli(e.Generation.Began)
		if isInOrder := !began.Before(oldest) || oldest.After(now); isInOrder && !began.After(now) {
			return now.Sub(began)
		}
	}
	return 0
}

// sweep removes the files that no generation from oldest on needs. It can be repeated after a failure.
func (d Destination) sweep(ctx context.Context, oldest generation, used *usedChunks) error {
	for _, folder := range []string{logFolder, confirmedFolder, dataFolder, erasuresFolder, usesFolder} {
		err := d.walkAtOnce(ctx, folder, func(ctx context.Context, file objects.Info) error {
			if number, ok := numberIn(file.Name); !ok || number > oldest.After {
				return nil
			}
			return d.Store.Remove(ctx, file.Name)
		})
		if err != nil {
			return err
		}
	}
	if err := cmp.Or(d.removeSubfolders(ctx, logFolder, oldest), d.removeSubfolders(ctx, confirmedFolder, oldest)); err != nil {
		return err
	}
	return d.sweepChunks(ctx, oldest, used)
}

func (d Destination) removeSubfolders(ctx context.Context, folder string, oldest generation) error {
	thousands, err := d.numbersIn(ctx, folder)
	for _, n := range thousands {
		if n < oldest.After/entriesPerFolder {
			err = cmp.Or(err, d.Store.Remove(ctx, subfolder(folder, n*entriesPerFolder)))
		}
	}
	return err
}

// earliestFile returns the first of the entries with a number to have been stored. If they are lost, it returns a file
// with the zero time, and no chunk is older than that.
func (d Destination) earliestFile(ctx context.Context, number uint64) (first objects.Info, _ error) {
	err := each(d.Store.Walk(ctx, numberedName(logFolder, number)), func(file objects.Info) error {
		if first.Name == "" || file.Modified.Before(first.Modified) {
			first = file
		}
		return nil
	})
	return first, err
}

// sweepChunks spares the files that are newer than the oldest state, since another follower may be about to use them.
func (d Destination) sweepChunks(ctx context.Context, oldest generation, used *usedChunks) error {
	first, err := d.earliestFile(ctx, oldest.First)
	if err != nil {
		return err
	}
	err = d.walkAtOnce(ctx, usesFolder, func(ctx context.Context, file objects.Info) error {
		if _, isOurs := numberIn(file.Name); !isOurs {
			return nil
		}
		ids, err := readAs[[]ref.Hash](ctx, d, file.Name)
		used.add(ids...)
		return err
	})
	if err != nil {
		return err
	}
	err = each(d.Store.Walk(ctx, chunksFolder), func(file objects.Info) error {
		id, isOurs := ref.ParseHash(path.Base(file.Name))
		if !isOurs || file.Modified.After(first.Modified) {
			return nil
		}
		return used.unlessUsed(id, func() error { return d.Store.Remove(ctx, file.Name) })
	})
	return cmp.Or(err, each(d.Store.Walk(ctx, objects.TempFolder), func(file objects.Info) error {
		if !file.Modified.Before(first.Modified) {
			return nil
		}
		return d.Store.Remove(ctx, file.Name)
	}))
}

// walkAtOnce visits the files in a folder and below it, several at a time.
func (d Destination) walkAtOnce(ctx context.Context, folder string, visit func(context.Context, objects.Info) error) error {
	visits, ctx := errgroup.WithContext(ctx)
	visits.SetLimit(numTransfers)
	err := each(d.Store.Walk(ctx, folder), func(file objects.Info) error {
		visits.Go(func() error { return visit(ctx, file) })
		return ctx.Err()
	})
	return cmp.Or(visits.Wait(), err)
}

// A filter of 16 MiB spares one unused chunk in 200 if ten million are used.
const filterBits, filterProbes = 1 << 27, 4

// usedChunks is a Bloom filter of the chunks that a sweep must keep: those that the destination lists, and those that
// increments use meanwhile. Each sweep has other seeds, and so removes what the last one has spared by mistake.
type usedChunks struct {
	mu    sync.Mutex // guards what follows
	bits  []byte     // nil between sweeps
	seeds [filterProbes]maphash.Seed
}

func (u *usedChunks) begin() {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.bits = make([]byte, filterBits/8)
	for i := range u.seeds {
		u.seeds[i] = maphash.MakeSeed()
	}
}

func (u *usedChunks) end() {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.bits = nil
}

// add must precede the check that the destination has a chunk.
func (u *usedChunks) add(ids ...ref.Hash) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.bits == nil {
		return
	}
	for _, id := range ids {
		for _, seed := range u.seeds {
			bit := maphash.Bytes(seed, id[:]) % filterBits
			u.bits[bit/8] |= 1 << (bit % 8)
		}
	}
}

// unlessUsed holds the lock during remove, so that no increment finds the chunk just before it goes.
func (u *usedChunks) unlessUsed(id ref.Hash, remove func() error) error {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, seed := range u.seeds {
		if bit := maphash.Bytes(seed, id[:]) % filterBits; u.bits[bit/8]&(1<<(bit%8)) == 0 {
			return remove()
		}
	}
	return nil
}

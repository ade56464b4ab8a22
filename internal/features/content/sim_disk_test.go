package content_test

import (
	"bytes"
	"context"
	"fmt"
	"io/fs"
	"slices"
	"syscall"

	"github.com/kvnode/kvnode/internal/features/content/chunkstore"
	"github.com/kvnode/kvnode/internal/model/ref"
)

// diskState is a passing fault of the disk of a machine's chunks. None of them destroys a copy.
type diskState int

const (
	diskWorks diskState = iota
	diskFailsReads
	diskReadsWrongBytes
	diskIsUnmounted
	diskIsFull
)

func (s diskState) String() string {
	return [...]string{"works", "fails reads", "reads wrong bytes", "is unmounted", "is full"}[s]
}

// simulatedDisk applies a diskState to the files of a machine.
type simulatedDisk struct {
	*chunkstore.Memory

	state *diskState
}

func (d simulatedDisk) Check() error {
	if *d.state == diskIsUnmounted {
		return chunkstore.ErrNotMounted
	}
	return nil
}

func (d simulatedDisk) List(visit func(ref.Hash, int)) error {
	if *d.state == diskIsUnmounted {
		return nil
	}
	return d.Memory.List(visit)
}

func (d simulatedDisk) Read(h ref.Hash) ([]byte, error) {
	switch *d.state {
	case diskFailsReads:
		return nil, syscall.EIO
	case diskReadsWrongBytes:
		return []byte("wrong"), nil
	case diskIsUnmounted:
		return nil, fs.ErrNotExist
	case diskWorks, diskIsFull:
	}
	return d.Memory.Read(h)
}

func (d simulatedDisk) Size(h ref.Hash) int {
	if *d.state == diskIsUnmounted {
		return 0
	}
	return d.Memory.Size(h)
}

func (d simulatedDisk) Write(h ref.Hash, data []byte) error {
	switch *d.state {
	case diskIsFull:
		return chunkstore.ErrFull
	case diskIsUnmounted:
		return nil // into the mount point, where the next mount hides it
	case diskWorks, diskFailsReads, diskReadsWrongBytes:
	}
	return d.Memory.Write(h, data)
}

func (w *world) changeDisk(_ context.Context, m *machine) {
	m.disk = pick(w, diskWorks, diskWorks, diskFailsReads, diskReadsWrongBytes, diskIsUnmounted, diskIsFull, diskIsFull)
	w.note(m, "has a disk that "+m.disk.String())
}

// truncate cuts a chunk short, as a copy of the directory or a crash of the file system may.
func (w *world) truncate(_ context.Context, m *machine) {
	data := pick(w, w.chunks...)
	if m.files.Size(ref.Sum(data)) == 0 {
		return
	}
	w.numDamages++
	w.note(m, "has a short chunk")
	_ = m.files.Write(ref.Sum(data), data[:w.IntN(len(data))])
	if w.IntN(2) == 0 {
		w.crash(m)
	}
}

// checkCounts compares what a check counts with the copies that exist. All members must be reachable.
func (w *world) checkCounts(ctx context.Context) error {
	p := w.machines[0].process
	fewest := len(w.machines)
	for put := range w.current(p.m.seen, p.m.seen) {
		if put.table == w.tables[0] {
			fewest = min(fewest, w.numCopies(w.dataOf(put)))
		}
	}
	check := p.Verify
	if !w.hasCorrupted {
		check = p.Check
	}
	out, err := check(ctx, w.tables[0].Name)
	if lacks := fewest < min(w.tables[0].Copies, len(w.machines)); err == nil && lacks && out.NumLacking == 0 {
		return fmt.Errorf("a check passes, although a chunk has %d copies", fewest)
	}
	return err
}

func (w *world) dataOf(put *write) []byte {
	return w.chunks[slices.IndexFunc(w.chunks, func(data []byte) bool { return ref.Sum(data) == put.ref.Hash })]
}

// checkFullHoldersAreReplaced requires as many copies as there are machines that have one or have room.
func (w *world) checkFullHoldersAreReplaced() error {
	seen := w.machines[0].seen
	for put := range w.current(seen, seen) {
		data, possible := w.dataOf(put), 0
		for _, m := range w.machines {
			if stored, _ := m.files.Read(put.ref.Hash); m.disk != diskIsFull || bytes.Equal(stored, data) {
				possible++
			}
		}
		if copies := w.numCopies(data); copies > 0 && copies < min(put.table.Copies, possible) {
			return fmt.Errorf("a chunk has %d copies, although there is room for more", copies)
		}
	}
	return nil
}

// settleDisks ends all faults but full disks, and checks what the nodes count and repair. It then gives all disks room.
func (w *world) settleDisks(ctx context.Context) error {
	for _, m := range w.machines {
		if m.disk != diskIsFull {
			m.disk = diskWorks
		}
		_ = m.process.store.Check() // as Run does
	}
	w.heal()
	if err := w.checkCounts(ctx); err != nil {
		return err
	}
	w.scrubAndRepair(ctx)
	if err := w.checkFullHoldersAreReplaced(); err != nil {
		return err
	}
	for _, m := range w.machines {
		w.collect(ctx, m)
	}
	err := w.checkFullHoldersAreReplaced()
	for _, m := range w.machines {
		m.disk = diskWorks
	}
	return err
}

func (w *world) collectNow(ctx context.Context, m *machine) {
	w.spawnOnce(ctx, m, "collect at once", &m.process.isCollecting, m.process.CollectNow)
}

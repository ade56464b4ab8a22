package kvnode

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/kvnode/kvnode/disk"
	"github.com/kvnode/kvnode/engine"
)

const (
	// With less than reserveBytes free the engine refuses new values, and with less than
	// exhaustedBytes everything. The store itself refuses a little later, at minFreeBytes, which
	// leaves it room to flush and to open again.
	reserveBytes   = disk.DefaultReserve
	exhaustedBytes = minFreeBytes + 4<<20
	minFreeBytes   = 16 << 20
	// graceBytes lets the node keep its own records on a disk that others have filled.
	graceBytes = 256 << 10
	// keyOverheadBytes is about what a key takes in the store besides its name and value.
	keyOverheadBytes = 64
)

// Space tells the engine how much room the disk had a moment ago.
func (d *onStore) Space() (isLow, isExhausted bool) { return d.storage.space() }

func (s *storage) space() (isLow, isExhausted bool) {
	free := s.free.Load()
	return free != nil && *free < reserveBytes, free != nil && *free < exhaustedBytes
}

// measure looks how much room the disk has.
func (d *onStore) measure() { d.storage.free.Store(new(d.freeBytes())) }

func (d *onStore) freeBytes() uint64 {
	if fake := d.storage.fakeFree.Load(); fake != nil {
		return *fake
	}
	return d.FreeBytes()
}

// watchSpace measures the disk, and raises an alarm when it has reached its reserve.
func (s *storage) watchSpace() {
	s.mu.Lock()
	defer s.unlock()
	if s.now != nil {
		s.now.measure()
	}
	problem := s.spaceProblem()
	if problem != nil && !s.wasLow {
		s.say(problem)
	}
	s.wasLow = problem != nil
}

// spaceProblem is nil while the disk has more room than its reserve.
func (s *storage) spaceProblem() error {
	if isLow, _ := s.space(); !isLow {
		return nil
	}
	return fmt.Errorf("%w: %d MiB are free where %s is, and the last %d MiB are reserved for deletes: delete keys, drop a table, or free space there",
		disk.ErrFull, *s.free.Load()>>20, s.dir, reserveBytes>>20)
}

// lacksRoom says that there is no room for a second store beside the one that there is. The caller holds the lock.
func (s *storage) lacksRoom() error {
	if s.now == nil {
		return nil
	}
	size, free := s.now.Stats().Bytes, s.now.freeBytes()
	if free >= size+reserveBytes || s.liveBytes > 0 && free >= s.liveBytes+2*minFreeBytes && s.fitsAlone() {
		return nil
	}
	return fmt.Errorf("%w: the store has to be written again beside the old one, which takes about %d MiB, and %d MiB are free: free space, or restart the node",
		disk.ErrFull, (size+reserveBytes)>>20, free>>20)
}

// fitsAlone says whether a new store has room to grow a little once the old one is gone. The caller holds the lock.
func (s *storage) fitsAlone() bool {
	return s.now.freeBytes()+s.now.Stats().Bytes >= s.liveBytes+s.liveBytes/8+4*minFreeBytes
}

// makeRoom lets a node return to a disk that filled up, after data have been deleted. The outdated
// store still has those data, so it is removed if nothing else makes room and other disks have all.
func (s *storage) makeRoom(ctx context.Context, e *engine.Engine) {
	if !s.isOutdated() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, minStoreRest)
	defer cancel()
	tables, err := e.Tables(ctx)
	if err == nil && s.isInTheWay(bytesOnDisk(tables)) && e.IsOnOtherDisks(ctx) {
		s.removeOutdated()
	}
}

// bytesOnDisk estimates the size of a new store. It is never 0.
func bytesOnDisk(tables []TableInfo) uint64 {
	size := uint64(1 << 20)
	for _, t := range tables {
		if t.Options.Storage == OnDisc {
			size += uint64(t.Bytes) + keyOverheadBytes*uint64(t.Keys)
		}
	}
	return size
}

// isOutdated says whether the store has missed writes, and no other is being written.
func (s *storage) isOutdated() bool {
	s.mu.Lock()
	defer s.unlock()
	return !s.works && s.now != nil && s.next == nil
}

// isInTheWay notes the size of a new store, and says whether that fits only in place of the old one.
// A damaged store is never in the way: it may have the last copy of something.
func (s *storage) isInTheWay(liveBytes uint64) bool {
	s.mu.Lock()
	defer s.unlock()
	s.liveBytes = liveBytes
	return s.now != nil && s.now.damaged == nil && s.lacksRoom() != nil && s.fitsAlone()
}

// removeOutdated leaves an empty directory in place of the store, as a new node has.
func (s *storage) removeOutdated() {
	s.mu.Lock()
	defer s.unlock()
	if s.works || s.next != nil {
		return
	}
	_ = s.closeNow() // other disks have its data
	store, next, _ := s.places()
	// The rename is atomic, and a start removes what is left under that name.
	if err := errors.Join(s.removeNext(), disk.Rename(store, next), os.MkdirAll(store, 0o750), s.removeNext()); err != nil {
		s.say(fmt.Errorf("remove the outdated store: %w", err))
		return
	}
	s.say(errors.New("the outdated store was removed to make room for a new one; other members have its data on their disks"))
}

// fullDisks names the members whose disks have reached their reserve.
func fullDisks(members []Member) (names []string) {
	for _, m := range members {
		if m.DiskFull {
			names = append(names, m.Name)
		}
	}
	return names
}

package engine

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/replica"
)

// Loading partitions at startup.
//
// Reading a partition builds a replica that nothing else refers to, so several are read at once if the
// disk allows it. Each reader streams its keys, and needs no memory beyond its replica and one scan. The
// replicas are then installed one by one in a fixed order, so neither the result nor the order of the
// errors depends on the scheduler.

// loadedPartition is what was read of one partition.
type loadedPartition struct {
	// rep is nil if the disk has nothing of the partition, or only part of a backfill.
	rep    *replica.Replica
	damage error
}

// partitionToLoad is a partition with the options of its replica.
type partitionToLoad struct {
	partition *partition

	options replica.Options
	spiller *partitionSpiller // nil without a scratch file
}

// maxScansOf returns how many scans may run on a disk at once.
func maxScansOf(d Disk) int {
	if concurrent, is := d.(interface{ MaxScans() int }); is {
		return max(concurrent.MaxScans(), 1)
	}
	return 1
}

// loadPartitions reads partitions from a volume and installs them.
func loadPartitions(v volume, self clock.Actor, set *dirtySet, parts ...partitionToLoad) (damage error) {
	loaded, next := make([]loadedPartition, len(parts)), make(chan int, len(parts))
	for i := range parts {
		next <- i
	}
	close(next)
	var numRead atomic.Int64
	progress, showsProgress := v.Disk.(interface{ NoteLoaded(done, all int) })
	read := func() {
		for i := range next {
			loaded[i] = readPartition(v, self, parts[i])
			parts[i].spiller.finish()
			if showsProgress && len(parts) > 1 { // the catalogue is read alone
				progress.NoteLoaded(int(numRead.Add(1)), len(parts))
			}
		}
	}
	var others sync.WaitGroup
	for range min(maxScansOf(v.Disk), len(parts)) - 1 {
		others.Go(read)
	}
	read()
	others.Wait()
	for i, p := range parts {
		if p.partition.install(loaded[i], set); loaded[i].damage != nil {
			damage = errors.Join(damage, fmt.Errorf("partition %d of table %q: %w", p.partition.id.Index, p.partition.id.Table, loaded[i].damage))
		}
	}
	return damage
}

func readPartition(d Disk, self clock.Actor, p partitionToLoad) loadedPartition {
	prefix := partitionKey(p.partition.id)
	var state []byte
	unread := d.Scan(stateKey(prefix), prefixEnd(stateKey(prefix)), func(_, value []byte) bool {
		state = slices.Clone(value)
		return false
	})
	if string(state) == partialState {
		return loadedPartition{damage: unread}
	}
	objects := func(yield func(string, []byte) bool) {
		first := objectKey(prefix, "")
		mayHavePatches := hasPatches(d, prefix)
		err := d.Scan(first, prefixEnd(first), func(row, object []byte) bool {
			key := string(row[len(first):])
			if !mayHavePatches {
				return yield(key, object)
			}
			object, err := patched(d, prefix, key, object)
			if err != nil {
				unread = cmp.Or(unread, err)
				return true
			}
			return yield(key, object)
		})
		unread = errors.Join(unread, err)
	}
	if state == nil && unread == nil {
		isEmpty := true
		objects(func(string, []byte) bool {
			isEmpty = false
			return false
		})
		if isEmpty && unread == nil {
			return loadedPartition{}
		}
	}
	rep, err := p.restore(self, state, objects)
	if rep == nil { // the spiller has failed, and the node will not start
		return loadedPartition{}
	}
	err = errors.Join(err, restoreIDs(d, prefix, rep), restoreRecords(d, prefix, rep))
	return loadedPartition{rep: rep, damage: errors.Join(unread, err)}
}

func (p partitionToLoad) restore(self clock.Actor, state []byte, objects iter.Seq2[string, []byte]) (*replica.Replica, error) {
	if p.spiller == nil {
		return replica.Restore(self, p.options, state, objects)
	}
	return replica.RestoreWith(p.spiller.values, p.spiller.restored, self, p.options, state, objects)
}

// restoreIDs reads a partition's log of write IDs. If a part is unreadable, the log has a gap.
func restoreIDs(d Disk, partition []byte, r *replica.Replica) error {
	first := idKey(partition, "")
	var unread error
	damage := r.RestoreIDs(func(yield func(key, value []byte) bool) {
		unread = d.Scan(first, prefixEnd(first), func(key, value []byte) bool { return yield(key[len(first):], value) })
	})
	if unread != nil {
		r.Edits().NoteLostIDs()
	}
	return errors.Join(unread, damage)
}

// restoreRecords reads the records of a partition's edits. A merge that needs an unreadable one asks the
// other members for it.
func restoreRecords(d Disk, partition []byte, r *replica.Replica) (damage error) {
	first := recordKey(partition, "")
	err := d.Scan(first, prefixEnd(first), func(_, value []byte) bool {
		if err := r.RestoreRecord(value); err != nil {
			damage = err
		}
		return true
	})
	return errors.Join(err, damage)
}

// install gives the partition what was read of it. If some of that was unreadable, the next batch
// rewrites the rest.
func (p *partition) install(l loadedPartition, s *dirtySet) {
	if l.rep == nil {
		p.persistTo(s)
		return
	}
	if p.resumeFrom(l.rep, s); l.damage != nil {
		p.persistTo(s)
	}
	p.update(func(*replica.Replica) {
		p.isIntact = l.damage == nil
		p.isJustLoaded = true
	})
}

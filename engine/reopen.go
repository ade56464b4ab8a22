package engine

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/catalogue"
	"github.com/kvnode/kvnode/engine/record"
	"github.com/kvnode/kvnode/engine/replica"
)

// Disk is what outlives the process: keys and values, in the order of the keys' bytes. After a crash it has a beginning of all batches, with every one that was synced.
// If it has a method Space() (isLow, isExhausted bool), which must not block, new values are refused while it is low, and everything while it is exhausted.
type Disk interface {
	// Write makes all changes of a batch, or none, and returns when they are synced.
	Write(changes []DiskChange) error
	// Scan yields what there is from a key up to another. What it yields is valid until the next step of the iteration. The error says what could not be read.
	Scan(from, until []byte, yield func(key, value []byte) bool) error
}

// On disc are the node's record, and for each partition its state and its objects. A partition's keys begin with its table's name, epoch and index.
const (
	nodeMark      = 'n'
	partitionMark = 'p'
	stateMark     = 's'
	objectMark    = 'o'
)

// diskFormat is the version of what is on disc.
const diskFormat = 1

// ErrLaterFormat is what Reopen returns for data that a later release has written.
var ErrLaterFormat = errors.New("the data are of a later release")

// nodeRecord is what a node knows besides its partitions. Later releases add fields with numbers of their own, which earlier ones pass over; what these would
// misunderstand has a later format.
type nodeRecord struct {
	Format     int                            `cbor:"1,keyasint"`
	Cluster    string                         `cbor:"2,keyasint"`
	Actor      clock.Actor                    `cbor:"3,keyasint"`
	Former     []clock.Actor                  `cbor:"4,keyasint,omitempty"`
	Retired    []clock.Actor                  `cbor:"5,keyasint,omitempty"`
	Fenced     []clock.Actor                  `cbor:"6,keyasint,omitempty"`
	Seen       []seenQuarantine               `cbor:"7,keyasint,omitempty"`
	Reported   []catalogue.ReportedRetirement `cbor:"8,keyasint,omitempty"`
	Standalone bool                           `cbor:"9,keyasint,omitempty"`
}

// seenQuarantine is when this node has learnt of a quarantine, by its key in the catalogue.
type seenQuarantine struct {
	_   struct{} `cbor:",toarray"`
	Key []byte
	At  int64 // unix milliseconds
}

func nodeKey() []byte { return []byte{nodeMark} }

func partitionKey(id catalogue.PartitionID) []byte {
	b := append([]byte{partitionMark}, id.Table...)
	return append(binary.BigEndian.AppendUint64(append(b, 0), id.Epoch), byte(id.Index))
}

func stateKey(partition []byte) []byte { return append(slices.Clip(partition), stateMark) }

func objectKey(partition []byte, key string) []byte {
	return append(append(slices.Clip(partition), objectMark), key...)
}

// partitionOf reads which partition a key is of.
func partitionOf(key []byte) (id catalogue.PartitionID, ok bool) {
	table, rest, found := bytes.Cut(key[1:], []byte{0})
	if !found || len(rest) < 9 {
		return id, false
	}
	return catalogue.PartitionID{Table: string(table), Epoch: binary.BigEndian.Uint64(rest), Index: int(rest[8])}, true
}

// partitionsOn lists the partitions of which a disc has something.
func partitionsOn(d Disk) (out []catalogue.PartitionID, damage error) {
	from, until := []byte{partitionMark}, prefixEnd([]byte{partitionMark})
	for from != nil {
		next := from
		from = nil
		err := d.Scan(next, until, func(key, _ []byte) bool {
			if id, ok := partitionOf(key); ok {
				out = append(out, id)
				from = prefixEnd(partitionKey(id))
			}
			return from == nil
		})
		damage = errors.Join(damage, err)
	}
	return out, damage
}

// prefixEnd is the first key behind all that begin with a prefix, which ends in no byte 255.
func prefixEnd(prefix []byte) []byte {
	out := slices.Clone(prefix)
	out[len(out)-1]++
	return out
}

// readRecord reads the record under a key; found is false when there is none.
func readRecord[T any](d Disk, key []byte) (rec T, found bool, err error) {
	var unread error
	err = d.Scan(key, prefixEnd(key), func(_, value []byte) bool {
		rec, unread = record.Decode[T](record.NewCodec(), value)
		found = true
		return false
	})
	return rec, found, errors.Join(err, unread)
}

// reopen reads what is in a volume, as Reopen does.
func reopen(d Disk) (l *CarriedState, damage, err error) {
	node, found, err := readRecord[nodeRecord](d, nodeKey())
	switch {
	case err != nil:
		return nil, nil, fmt.Errorf("read the node's record: %w", err)
	case !found:
		return nil, nil, nil
	case node.Format > diskFormat:
		return nil, nil, fmt.Errorf("%w: they have format %d, and this release knows formats up to %d: start the release that wrote them", ErrLaterFormat, node.Format, diskFormat)
	}
	s := newStore(node.Actor)
	s.dirtySet.Store(newDirtySet())
	damage = s.reopen(d, node.Actor)
	l = &CarriedState{
		cluster: node.Cluster, store: s, journal: newJournal(), actor: node.Actor, former: node.Former, seen: map[string]time.Time{},
		deadSince: map[clock.Actor]time.Time{}, fenced: setOf(node.Fenced), retired: s.withoutNamed(setOf(node.Retired)),
		before: boot{standalone: node.Standalone, journalIncomplete: true},
	}
	for _, q := range node.Seen {
		l.seen[string(q.Key)] = time.UnixMilli(q.At)
	}
	for _, reported := range node.Reported {
		s.facts.Told[reported.Seal.Actor] = reported
	}
	s.setRetired(l.retired)
	return l, damage, nil
}

// reopen reads the catalogue, and the tables of which that says that they are on disc. What is there besides stays until it is certain that it is over.
func (s *store) reopen(d Disk, self clock.Actor) (damage error) {
	set := s.dirtySet.Load()
	read := func(p *partition, o replica.Options) {
		if err := p.reopen(d, self, o, set); err != nil {
			damage = errors.Join(damage, fmt.Errorf("partition %d of table %q: %w", p.id.Index, p.id.Table, err))
		}
	}
	read(s.catalogue, catalogueOptions())
	s.refresh(s.catalogue.allKeys())
	isThere := map[catalogue.PartitionID]bool{s.catalogue.id: true}
	for _, t := range s.sortedTables() {
		for _, p := range t.parts {
			if isThere[p.id] = t.isPersistent; isThere[p.id] {
				read(p, replicaOptions(t.options))
			}
		}
	}
	all, err := partitionsOn(d)
	set.markStale(slices.DeleteFunc(all, func(id catalogue.PartitionID) bool { return isThere[id] })...)
	return errors.Join(damage, err)
}

// reopen reads a partition, unless it is partial. What cannot be read makes it write all that could be anew.
func (p *partition) reopen(d Disk, self clock.Actor, o replica.Options, s *dirtySet) error {
	prefix := partitionKey(p.id)
	var state []byte
	unread := d.Scan(stateKey(prefix), prefixEnd(stateKey(prefix)), func(_, value []byte) bool {
		state = slices.Clone(value)
		return false
	})
	if string(state) == partialState {
		p.persistTo(s)
		return unread
	}
	objects := func(yield func(string, []byte) bool) {
		first := objectKey(prefix, "")
		unread = errors.Join(unread, d.Scan(first, prefixEnd(first), func(key, value []byte) bool { return yield(string(key[len(first):]), value) }))
	}
	if state == nil && unread == nil {
		isEmpty := true
		objects(func(string, []byte) bool {
			isEmpty = false
			return false
		})
		if isEmpty && unread == nil {
			p.persistTo(s)
			return nil
		}
	}
	rep, err := replica.Restore(self, o, state, iter.Seq2[string, []byte](objects))
	p.resumeFrom(rep, s)
	if err = errors.Join(unread, err); err != nil {
		p.persistTo(s)
	}
	return err
}

// withoutNamed leaves out incarnations that a partition still names: with these the node has yet to follow the others' agreement.
func (s *store) withoutNamed(retired map[clock.Actor]struct{}) map[clock.Actor]struct{} {
	drop := func(r *replica.Replica) {
		maps.DeleteFunc(retired, func(a clock.Actor, _ struct{}) bool { return !r.Entry(a).IsEmpty() || r.NumVersions(a) > 0 })
	}
	s.catalogue.view(drop)
	for _, t := range s.sortedTables() {
		for _, p := range t.parts {
			if !t.options.Local {
				p.view(drop)
			}
		}
	}
	return retired
}

func setOf(actors []clock.Actor) map[clock.Actor]struct{} {
	out := map[clock.Actor]struct{}{}
	for _, a := range actors {
		out[a] = struct{}{}
	}
	return out
}

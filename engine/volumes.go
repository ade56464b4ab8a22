package engine

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
)

// A loner that joins others sets aside what it was given, and writes it anew when it has taken everything from them (see luggage). Until then that is nowhere else, and
// must outlive the process. So nothing of it is touched on disc: the node goes on in another volume, and the earlier ones stay until all that is in them is written.

const (
	// volumesMark is the key of the record that says which volumes there are.
	volumesMark = 'v'
	// volumeMark begins all keys of a volume, but for those of the first: they have nothing before them.
	volumeMark = 'w'
)

// volumes are the parts of a disc, each of which has all that a node knew.
type volumes struct {
	Current  uint64         `cbor:"1,keyasint,omitempty"`
	ToReplay []replayVolume `cbor:"2,keyasint,omitempty"` // luggage, in the order in which it is written
}

// replayVolume is where a luggage is, and how much of it is written anew.
type replayVolume struct {
	Volume  uint64 `cbor:"1,keyasint,omitempty"`
	Opened  bool   `cbor:"2,keyasint,omitempty"`
	Written int    `cbor:"3,keyasint,omitempty"`
}

// volume is a part of a disc. It implements Disk.
type volume struct {
	Disk

	number uint64
}

func (v volume) key(k []byte) []byte {
	if v.number == 0 || k == nil {
		return k
	}
	return append(binary.BigEndian.AppendUint64([]byte{volumeMark}, v.number), k...)
}

// Scan implements Disk.
func (v volume) Scan(from, until []byte, yield func(key, value []byte) bool) error {
	prefix := len(v.key([]byte{}))
	return v.Disk.Scan(v.key(from), v.key(until), func(key, value []byte) bool { return yield(key[prefix:], value) })
}

// removal deletes all that is in the volume.
func (v volume) removal() []DiskChange {
	if v.number > 0 {
		return []DiskChange{{Key: v.key([]byte{}), Until: volume{number: v.number + 1}.key([]byte{})}}
	}
	return []DiskChange{{Key: []byte{nodeMark}, Until: prefixEnd([]byte{nodeMark})}, {Key: []byte{partitionMark}, Until: prefixEnd([]byte{partitionMark})}}
}

// Reopen reads what an earlier process has left on disc: the Legacy of its last incarnation, or nil when there is none. What could not be read of it is reported as
// damage, and repaired from others.
func Reopen(d Disk) (l *CarriedState, damage, err error) {
	all, _, err := readRecord[volumes](d, []byte{volumesMark})
	if err != nil {
		return nil, nil, fmt.Errorf("read which volumes there are: %w", err)
	}
	if l, damage, err = reopen(volume{d, all.Current}); err != nil || l == nil {
		return nil, damage, err
	}
	l.before.volumes = all
	for _, packed := range all.ToReplay {
		was, corrupt, err := reopen(volume{d, packed.Volume})
		if damage = errors.Join(damage, corrupt, err); was != nil {
			next := was.store.setAside()
			next.replayVolume, next.isPersistent, next.skip = packed, true, packed.Written
			l.before.toReplay = append(l.before.toReplay, next)
		}
	}
	return l, damage, nil
}

// nextVolume leaves what is on disc as it is from now on, for the luggage that it names.
func (ps *persister) nextVolume() (packed replayVolume, isPersistent bool) {
	if !ps.store.hasDisk() {
		return replayVolume{}, false
	}
	ps.leftover = ps.collectChanges() // what has changed since the last batch belongs to it
	packed.Volume = ps.boot.volumes.Current
	ps.boot.volumes.Current++
	ps.node = nil // it is a record of each volume
	return packed, true
}

// inVolume puts changes into the current volume, and adds what has become of the others.
func (ps *persister) inVolume(changes []DiskChange) []DiskChange {
	all := &ps.boot.volumes
	here := volume{number: all.Current}
	for i, c := range changes {
		changes[i].Key, changes[i].Until = here.key(c.Key), here.key(c.Until)
	}
	changes = append(ps.leftover, changes...)
	ps.leftover = nil
	var packed []replayVolume
	for _, l := range ps.boot.toReplay {
		if l.isPersistent {
			packed = append(packed, l.replayVolume)
		}
	}
	if !ps.volumesUnsaved && slices.Equal(packed, all.ToReplay) {
		return changes
	}
	ps.volumesUnsaved = false
	for _, was := range all.ToReplay {
		if !slices.ContainsFunc(packed, func(p replayVolume) bool { return p.Volume == was.Volume }) {
			changes = append(changes, volume{number: was.Volume}.removal()...)
		}
	}
	all.ToReplay = packed
	return append(changes, DiskChange{Key: []byte{volumesMark}, Value: ps.codec.Encode(*all)})
}

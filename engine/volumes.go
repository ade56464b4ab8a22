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
	Current uint64         `cbor:"1,keyasint,omitempty"`
	Packed  []packedVolume `cbor:"2,keyasint,omitempty"` // luggage, in the order in which it is written
}

// packedVolume is where a luggage is, and how much of it is written anew.
type packedVolume struct {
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
	return []DiskChange{{Key: []byte{nodeMark}, Until: after([]byte{nodeMark})}, {Key: []byte{partitionMark}, Until: after([]byte{partitionMark})}}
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
	for _, packed := range all.Packed {
		was, broken, err := reopen(volume{d, packed.Volume})
		if damage = errors.Join(damage, broken, err); was != nil {
			next := was.space.setAside()
			next.packedVolume, next.isKept, next.skip = packed, true, packed.Written
			l.before.luggage = append(l.before.luggage, next)
		}
	}
	return l, damage, nil
}

// nextVolume leaves what is on disc as it is from now on, for the luggage that it names.
func (k *keeper) nextVolume() (packed packedVolume, isKept bool) {
	if !k.space.hasDisc() {
		return packedVolume{}, false
	}
	k.rest = k.gather() // what has changed since the last batch belongs to it
	packed.Volume = k.boot.volumes.Current
	k.boot.volumes.Current++
	k.node = nil // it is a record of each volume
	return packed, true
}

// placed puts changes into the current volume, and adds what has become of the others.
func (k *keeper) placed(changes []DiskChange) []DiskChange {
	all := &k.boot.volumes
	here := volume{number: all.Current}
	for i, c := range changes {
		changes[i].Key, changes[i].Until = here.key(c.Key), here.key(c.Until)
	}
	changes = append(k.rest, changes...)
	k.rest = nil
	var packed []packedVolume
	for _, l := range k.boot.luggage {
		if l.isKept {
			packed = append(packed, l.packedVolume)
		}
	}
	if !k.anew && slices.Equal(packed, all.Packed) {
		return changes
	}
	k.anew = false
	for _, was := range all.Packed {
		if !slices.ContainsFunc(packed, func(p packedVolume) bool { return p.Volume == was.Volume }) {
			changes = append(changes, volume{number: was.Volume}.removal()...)
		}
	}
	all.Packed = packed
	return append(changes, DiskChange{Key: []byte{volumesMark}, Value: k.codec.Encode(*all)})
}

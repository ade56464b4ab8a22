package journal

import "bytes"

// The versions of a large document are too far apart for the compressor. So the first large value of an
// entry is stored whole, and each later one without the stretches that it shares with that. They are found
// with a rolling hash, as in rsync.

const (
	minDeltaBytes = 256 << 10
	// matchBytes is the length of the shortest stretch that is found.
	matchBytes = 256
	hashFactor = 0x9e3779b97f4a7c15
)

// storedDelta says how to complete one of storedValues.Values from another.
type storedDelta struct {
	Value  valueRef     `cbor:"1,keyasint"`
	Source valueRef     `cbor:"2,keyasint"`
	Copies []storedCopy `cbor:"3,keyasint"`
}

// storedCopy stands for the next Own bytes of the stored value, followed by Size bytes of the source.
type storedCopy struct {
	_               struct{} `cbor:",toarray"`
	Own, From, Size uint32
}

func (s *storedValues) makeDeltas() {
	var source valueRef
	var blocks map[uint64]int
	for i, value := range s.Values {
		switch {
		case len(value) < minDeltaBytes:
		case source == 0:
			source, blocks = valueRef(i+1), indexBlocks(value)
		default:
			d := storedDelta{Value: valueRef(i + 1), Source: source}
			s.Values[i], d.Copies = subtract(value, s.value(source), blocks)
			s.Deltas = append(s.Deltas, d)
		}
	}
}

func hashBlock(b []byte) (hash uint64) {
	for _, c := range b[:matchBytes] {
		hash = hash*hashFactor + uint64(c)
	}
	return hash
}

// indexBlocks maps the hash of each block to its first offset.
func indexBlocks(source []byte) map[uint64]int {
	blocks := make(map[uint64]int, len(source)/matchBytes)
	for at := (len(source)/matchBytes - 1) * matchBytes; at >= 0; at -= matchBytes {
		blocks[hashBlock(source[at:])] = at
	}
	return blocks
}

// subtract returns the bytes of value that are not copied from source.
func subtract(value, source []byte, blocks map[uint64]int) (own []byte, copies []storedCopy) {
	for {
		at, from, ok := findBlock(value, source, blocks)
		if !ok {
			return append(own, value...), copies
		}
		size := matchBytes
		for at+size < len(value) && from+size < len(source) && value[at+size] == source[from+size] {
			size++
		}
		copies = append(copies, storedCopy{Own: uint32(at), From: uint32(from), Size: uint32(size)})
		own, value = append(own, value[:at]...), value[at+size:]
	}
}

// findBlock returns the first offset at which value has a block of source, and that block's offset.
func findBlock(value, source []byte, blocks map[uint64]int) (at, from int, ok bool) {
	if len(value) < matchBytes {
		return 0, 0, false
	}
	leaving := uint64(1) // the weight of the byte that leaves the window
	for range matchBytes {
		leaving *= hashFactor
	}
	for hash := hashBlock(value); ; at++ {
		if from, ok = blocks[hash]; ok && bytes.Equal(value[at:at+matchBytes], source[from:from+matchBytes]) {
			return at, from, true
		}
		if at+matchBytes == len(value) {
			return 0, 0, false
		}
		hash = hash*hashFactor + uint64(value[at+matchBytes]) - leaving*uint64(value[at])
	}
}

// applyDeltas is the inverse of makeDeltas.
func (s *storedValues) applyDeltas() error {
	for _, d := range s.Deltas {
		own, source := s.value(d.Value), s.value(d.Source)
		if d.Value <= 0 || int(d.Value) > len(s.Values) {
			return errDelta
		}
		value := make([]byte, 0, len(own)+len(source))
		for _, c := range d.Copies {
			if int64(c.Own) > int64(len(own)) || int64(c.From)+int64(c.Size) > int64(len(source)) {
				return errDelta
			}
			value, own = append(append(value, own[:c.Own]...), source[c.From:][:c.Size]...), own[c.Own:]
		}
		s.Values[d.Value-1] = append(value, own...)
	}
	return nil
}

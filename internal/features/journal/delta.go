package journal

import "github.com/kvnode/kvnode/internal/base/format/patch"

// The versions of a large document are too far apart for the compressor. So the first large value of an
// entry is stored whole, and each later one without the stretches that it shares with that.

const (
	minDeltaBytes = 256 << 10
	// minCopyBytes is the length of the shortest stretch that is left out. Shorter ones are for the compressor.
	minCopyBytes = 256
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
	for i, value := range s.Values {
		switch {
		case len(value) < minDeltaBytes:
		case source == 0:
			source = valueRef(i + 1)
		default:
			d := storedDelta{Value: valueRef(i + 1), Source: source}
			s.Values[i], d.Copies = subtract(value, s.value(source))
			s.Deltas = append(s.Deltas, d)
		}
	}
}

// subtract returns the bytes of value that are not copied from source.
func subtract(value, source []byte) (own []byte, copies []storedCopy) {
	found, _ := patch.FindCopies(source, value, len(value)) // it never gives up
	done := 0
	for _, c := range found {
		if c.Size >= minCopyBytes {
			copies = append(copies, storedCopy{Own: uint32(c.To - done), From: uint32(c.From), Size: uint32(c.Size)})
			own, done = append(own, value[done:c.To]...), c.To+c.Size
		}
	}
	return append(own, value[done:]...), copies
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

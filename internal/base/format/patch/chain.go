package patch

import (
	"bytes"
	"slices"
)

// ApplyChain applies each patch to the result of the one before, and returns the last result. It builds only that
// one, so its cost depends on the sizes of the patches and not on those of the values between. Only the last checksum
// is tested, which covers every byte that the others have contributed.
func ApplyChain(source []byte, patches [][]byte, maxBytes int) ([]byte, error) {
	var value pieces
	value.add(source)
	for _, p := range patches[:len(patches)-1] {
		var err error
		if value, _, err = value.apply(p, maxBytes); err != nil {
			return nil, err
		}
	}
	value, h, err := value.apply(patches[len(patches)-1], maxBytes)
	if err != nil {
		return nil, err
	}
	return h.verify(bytes.Join(value.parts, nil))
}

// pieces is a value that consists of parts of a source and of patches.
type pieces struct {
	parts [][]byte
	ends  []int // the offset after each part
	size  int
}

func (v *pieces) add(part []byte) {
	if len(part) > 0 {
		v.size += len(part)
		v.parts, v.ends = append(v.parts, part), append(v.ends, v.size)
	}
}

func (v *pieces) apply(p []byte, maxBytes int) (result pieces, h header, err error) {
	r := reader{rest: p}
	if h, err = r.checkedHeader(v.size, maxBytes); err != nil {
		return result, h, err
	}
	err = r.steps(h, result.add, func(from, size int) {
		for i, _ := slices.BinarySearch(v.ends, from+1); size > 0; i++ {
			part := v.parts[i][len(v.parts[i])-(v.ends[i]-from):]
			part = part[:min(size, len(part))]
			result.add(part)
			from, size = from+len(part), size-len(part)
		}
	})
	return result, h, err
}

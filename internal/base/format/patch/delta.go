package patch

import "bytes"

// Delta is any value relative to a source: nothing if the two are equal, a patch, or a zero byte and the whole value.
type Delta []byte

// NewDelta returns the shortest of these forms.
func NewDelta(source, value []byte) Delta {
	if bytes.Equal(source, value) {
		return nil
	}
	if p := Make(source, value, XXH3); p != nil {
		return p
	}
	return append(Delta{0}, value...)
}

// IsWhole reports whether the delta does not depend on its source.
func (d Delta) IsWhole() bool { return len(d) > 0 && d[0] == 0 }

// Apply returns the value, which may share its memory with d. maxBytes and the errors are as for a patch.
func (d Delta) Apply(source []byte, maxBytes int) ([]byte, error) {
	switch {
	case len(d) == 0:
		return append([]byte{}, source...), nil
	case d.IsWhole():
		return d[1:], nil
	}
	return Apply(source, d, maxBytes)
}

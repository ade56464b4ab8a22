// Package bag encodes the values of one key of a bag as one row: the format byte 1, and then each
// value as a varint length and its bytes. The values are distinct and in byte order. A bag without
// values is the empty row.
//
// Rows are stored on disk and in backups. Functions never modify a row, and those that take one
// expect it to be valid.
package bag

import (
	"bytes"
	"encoding/binary"
	"iter"
	"slices"
)

const format = 1

// Values yields the values of a row, which are slices of it.
func Values(row []byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for rest := row[min(1, len(row)):]; ; {
			value, next, ok := cut(rest)
			if !ok || !yield(value) {
				return
			}
			rest = next
		}
	}
}

// Count returns the number of values in a row.
func Count(row []byte) (n int) {
	for range Values(row) {
		n++
	}
	return n
}

// Add returns a row that also has the given values.
func Add(row []byte, values ...[]byte) []byte {
	values = slices.CompactFunc(slices.SortedFunc(slices.Values(values), bytes.Compare), bytes.Equal)
	sum := make([]byte, 0, len(row))
	for old := range Values(row) {
		for ; len(values) > 0 && bytes.Compare(values[0], old) <= 0; values = values[1:] {
			if !bytes.Equal(values[0], old) {
				sum = appendValue(sum, values[0])
			}
		}
		sum = appendValue(sum, old)
	}
	for _, v := range values {
		sum = appendValue(sum, v)
	}
	return sum
}

// Filter returns a row with the values that keep selects.
func Filter(row []byte, keep func([]byte) bool) (kept []byte) {
	for v := range Values(row) {
		if keep(v) {
			kept = appendValue(kept, v)
		}
	}
	return kept
}

// IsValid reports whether a row is well-formed and has at least one value.
func IsValid(row []byte) bool {
	var last, again []byte
	for v := range Values(row) {
		if again != nil && bytes.Compare(last, v) >= 0 {
			return false
		}
		last, again = v, appendValue(again, v)
	}
	return again != nil && bytes.Equal(again, row)
}

func appendValue(row, value []byte) []byte {
	if len(row) == 0 {
		row = append(row, format)
	}
	return append(binary.AppendUvarint(row, uint64(len(value))), value...)
}

func cut(b []byte) (value, rest []byte, ok bool) {
	n, size := binary.Uvarint(b)
	if size <= 0 || n > uint64(len(b)-size) {
		return nil, nil, false
	}
	return b[size:][:n:n], b[size:][n:], true
}

package strictjson

import "iter"

// Elements yields the raw elements of an array. The text must be a valid JSON array.
func Elements(array []byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		w := walker{text: array}
		w.peek()
		for w.at++; w.peek() != ']'; {
			begin := w.at
			if w.skipValue(); !yield(array[begin:w.at]) {
				return
			}
		}
	}
}

// Members yields the name and the raw value of each member of an object, repeated ones included.
// The text must be a valid JSON object. The slices may be parts of it.
func Members(object []byte) iter.Seq2[[]byte, []byte] {
	return func(yield func(name, value []byte) bool) {
		w := walker{text: object}
		w.peek()
		for w.at++; w.peek() != '}'; {
			name := w.name()
			w.peek()
			begin := w.at
			if w.skipValue(); !yield(name, object[begin:w.at]) {
				return
			}
		}
	}
}

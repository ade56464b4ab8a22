package check

import (
	"bytes"
	"iter"
	"maps"
	"slices"

	"github.com/kvnode/kvnode/plugins"
)

// shrink returns the simplest conflict that it can find for which fails still returns true. Simpler
// means fewer versions, shorter values, simpler bytes and plain timestamps. least is the minimum
// number of versions. It tries large steps first, and stops at a local minimum.
func shrink(in plugins.Input, least int, fails func(plugins.Input) (bool, error)) (plugins.Input, error) {
	return descend(in, func(in plugins.Input) iter.Seq[plugins.Input] { return smaller(in, least) }, fails)
}

// descend repeatedly replaces the input with the first of its simplifications that still fails, and
// returns it once none does.
func descend[T any](in T, smaller func(T) iter.Seq[T], fails func(T) (bool, error)) (T, error) {
	for {
		next, found, err := firstFailing(smaller(in), fails)
		if err != nil || !found {
			return in, err
		}
		in = next
	}
}

func firstFailing[T any](candidates iter.Seq[T], fails func(T) (bool, error)) (first T, found bool, err error) {
	for candidate := range candidates {
		if bad, err := fails(candidate); bad || err != nil {
			return candidate, err == nil, err
		}
	}
	return first, false, nil
}

// smaller yields the conflicts that are one step simpler.
func smaller(in plugins.Input, least int) iter.Seq[plugins.Input] {
	return chain(fewer(in, least), plainer(in), withoutExpiry(in), shorter(in))
}

// chain concatenates sequences.
func chain[T any](seqs ...iter.Seq[T]) iter.Seq[T] {
	return func(yield func(T) bool) {
		for _, seq := range seqs {
			for v := range seq {
				if !yield(v) {
					return
				}
			}
		}
	}
}

// fewer removes versions, in large groups first, and then the base or the New flag.
func fewer(in plugins.Input, least int) iter.Seq[plugins.Input] {
	return func(yield func(plugins.Input) bool) {
		for n := (len(in.Versions) - least + 1) / 2; n > 0; n /= 2 {
			for at := 0; at+n <= len(in.Versions) && len(in.Versions)-n >= least; at += n {
				if !yield(with(in, slices.Delete(slices.Clone(in.Versions), at, at+n))) {
					return
				}
			}
		}
		if in.Base != nil || in.New {
			without := in
			without.Base, without.New = nil, false
			yield(without)
		}
	}
}

func with(in plugins.Input, versions []plugins.Version) plugins.Input {
	in.Versions = versions
	return in
}

// plainer gives the versions a fixture's default timestamps, or shortens the key.
func plainer(in plugins.Input) iter.Seq[plugins.Input] {
	plain := with(in, slices.Clone(in.Versions))
	for i := range plain.Versions {
		plain.Versions[i].Time, plain.Versions[i].Origin = uint64(i+1), uint64(i+1)
	}
	stamps := slices.Values([]plugins.Input{plain})
	if slices.EqualFunc(plain.Versions, in.Versions, sameStamp) {
		stamps = slices.Values[[]plugins.Input](nil)
	}
	return chain(stamps, changed(in.Key, func(key []byte) plugins.Input {
		short := in
		short.Key = key
		return short
	}))
}

func sameStamp(a, b plugins.Version) bool { return a.Time == b.Time && a.Origin == b.Origin }

// withoutExpiry removes the expiry from one version at a time.
func withoutExpiry(in plugins.Input) iter.Seq[plugins.Input] {
	return func(yield func(plugins.Input) bool) {
		for i, v := range in.Versions {
			if v.Expires == 0 {
				continue
			}
			versions := slices.Clone(in.Versions)
			versions[i].Expires = 0
			if !yield(with(in, versions)) {
				return
			}
		}
	}
}

// shorter simplifies one value at a time.
func shorter(in plugins.Input) iter.Seq[plugins.Input] {
	seqs := make([]iter.Seq[plugins.Input], 0, len(in.Versions)+1)
	for i, v := range in.Versions {
		seqs = append(seqs, changed(v.Value, func(value []byte) plugins.Input {
			versions := slices.Clone(in.Versions)
			versions[i].Value = value
			return with(in, versions)
		}))
	}
	if in.Base != nil {
		seqs = append(seqs, changed(in.Base.Value, func(value []byte) plugins.Input {
			base, short := *in.Base, in
			base.Value, short.Base = value, &base
			return short
		}))
	}
	return chain(seqs...)
}

// changed applies put to each simplification of value.
func changed[T any](value []byte, put func([]byte) T) iter.Seq[T] {
	return func(yield func(T) bool) {
		for simpler := range shorterValues(value) {
			if !yield(put(simpler)) {
				return
			}
		}
	}
}

// shorterValues yields the values that are one step simpler.
func shorterValues(value []byte) iter.Seq[[]byte] {
	return chain(shorterDocuments(value), shorterBytes(value), simplerBytes(value))
}

// shorterDocuments removes one part of a JSON document at a time.
func shorterDocuments(value []byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		document, ok := documentOf(value)
		if !ok {
			return
		}
		for simpler := range simplerParts(document) {
			if raw := encode(simpler); len(raw) < len(value) && !yield(raw) {
				return
			}
		}
	}
}

// shorterBytes removes a span of bytes: all of them, then halves, and so on down to single bytes.
func shorterBytes(value []byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for n := len(value); n > 0; n /= 2 {
			for at := 0; at+n <= len(value); at += n {
				if !yield(slices.Delete(bytes.Clone(value), at, at+n)) {
					return
				}
			}
		}
	}
}

// simplerBytes replaces one of the leading bytes at a time with the simplest of its class.
func simplerBytes(value []byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for at := range min(len(value), maxSimplified) {
			simple := simplest(value[at])
			if simple == value[at] {
				continue
			}
			replaced := bytes.Clone(value)
			replaced[at] = simple
			if !yield(replaced) {
				return
			}
		}
	}
}

// maxSimplified is how many bytes of a value are replaced one by one.
const maxSimplified = 64

// simplest returns the first byte of b's class: 'a', 'A' or '0'.
func simplest(b byte) byte {
	switch {
	case 'a' <= b && b <= 'z':
		return 'a'
	case 'A' <= b && b <= 'Z':
		return 'A'
	case '0' <= b && b <= '9':
		return '0'
	default:
		return b
	}
}

// simplerParts yields the document with one part removed, at any depth.
func simplerParts(part any) iter.Seq[any] {
	return func(yield func(any) bool) {
		switch part := part.(type) {
		case map[string]any:
			simplerObjects(part, yield)
		case []any:
			simplerArrays(part, yield)
		}
	}
}

func simplerObjects(object map[string]any, yield func(any) bool) {
	for _, name := range sortedNames(object) {
		without := maps.Clone(object)
		delete(without, name)
		if !yield(without) {
			return
		}
	}
	for _, name := range sortedNames(object) {
		for simpler := range simplerParts(object[name]) {
			changed := maps.Clone(object)
			changed[name] = simpler
			if !yield(changed) {
				return
			}
		}
	}
}

func simplerArrays(array []any, yield func(any) bool) {
	for i := range array {
		if !yield(slices.Delete(slices.Clone(array), i, i+1)) {
			return
		}
	}
	for i := range array {
		for simpler := range simplerParts(array[i]) {
			changed := slices.Clone(array)
			changed[i] = simpler
			if !yield(changed) {
				return
			}
		}
	}
}

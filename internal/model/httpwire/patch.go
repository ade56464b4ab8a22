package httpwire

// The patches in an entry; see patch_read.go. Its first value is its own or, if it has none, that of the first
// sibling that has one. An empty value does not count.

import (
	"errors"
	"fmt"
	"unsafe"

	"github.com/kvnode/kvnode/internal/base/format/patch"
	"github.com/kvnode/kvnode/kv"
)

var (
	// ErrPatchFailed means that the value in an answer cannot be rebuilt from its patch.
	ErrPatchFailed     = fmt.Errorf("%w: it has a patch that does not fit", ErrBadAnswer)
	errUnexpandedPatch = fmt.Errorf("%w: value_patch is a field of answers: give the whole value", ErrBadRequest)
)

// Shared returns the value without a copy, or nil. The caller must not change it.
func (j *ValueJSON) Shared() []byte {
	if j.Value == nil {
		return j.ValueBase64
	}
	return unsafe.Slice(unsafe.StringData(string(*j.Value)), len(*j.Value))
}

// numVersions counts the siblings and the base.
func (j *EntryJSON) numVersions() int {
	if j.Base == nil {
		return len(j.Siblings)
	}
	return len(j.Siblings) + 1
}

// version returns a sibling or, after the last, the base.
func (j *EntryJSON) version(i int) *VersionJSON {
	if i < len(j.Siblings) {
		return &j.Siblings[i]
	}
	return j.Base
}

// LargeValues returns the total size and the number of the values that are worth a patch.
func (j *EntryJSON) LargeValues() (size, count int) {
	add := func(value []byte) {
		if len(value) >= patch.MinBytes {
			size, count = size+len(value), count+1
		}
	}
	add(j.Shared())
	for i := range j.numVersions() {
		add(j.version(i).Shared())
	}
	return size, count
}

// UsePatches replaces values with patches, and returns their total size. held is the source of the entry's own value,
// and may be nil.
func (j *EntryJSON) UsePatches(held []byte, sum patch.Checksum) (size int) {
	first := j.Shared()
	j.ValuePatch = j.replaceWithPatch(held, sum)
	size = len(j.ValuePatch)
	for i := range j.numVersions() {
		v := j.version(i)
		if len(first) == 0 {
			first = v.Shared()
			continue
		}
		v.ValuePatch = v.replaceWithPatch(first, sum)
		size += len(v.ValuePatch)
	}
	return size
}

// replaceWithPatch removes the value and returns a patch, or returns nil if that is not worth it.
func (j *ValueJSON) replaceWithPatch(source []byte, sum patch.Checksum) []byte {
	if min(len(source), len(j.Shared())) < patch.MinBytes || len(j.Shared()) > kv.MaxValueBytes { // a merge can exceed that
		return nil
	}
	p := patch.Make(source, j.Shared(), sum)
	if p != nil {
		*j = ValueJSON{}
	}
	return p
}

// ExpandPatches is the inverse of usePatches. The error wraps ErrPatchFailed.
func (j *EntryJSON) ExpandPatches(held []byte) error {
	err := j.expand(held, j.ValuePatch)
	first := j.Shared()
	j.ValuePatch = nil
	for i := range j.numVersions() {
		v := j.version(i)
		err, v.ValuePatch = errors.Join(err, v.expand(first, v.ValuePatch)), nil
		if len(first) == 0 {
			first = v.Shared()
		}
	}
	return err
}

func (j *ValueJSON) expand(source, p []byte) (err error) {
	if p == nil {
		return nil
	}
	if j.ValueBase64, err = patch.Apply(source, p, kv.MaxValueBytes); err != nil {
		return fmt.Errorf("%w: %w", ErrPatchFailed, err)
	}
	return nil
}

// refusePatches keeps a patch from being taken for an absent value.
func (j *EntryJSON) refusePatches() error {
	hasPatch := j.ValuePatch != nil
	for i := range j.numVersions() {
		hasPatch = hasPatch || j.version(i).ValuePatch != nil
	}
	if hasPatch {
		return errUnexpandedPatch
	}
	return nil
}

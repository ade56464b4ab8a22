package recentsaves

import (
	"iter"
	"math/rand/v2"
	"strings"

	"github.com/kvnode/kvnode/kv"
)

// Identify gives an entry a new ReadID. Whatever has the method Save calls it for each entry that its caller reads. It
// skips those without a context, such as the keys of a listing, and those of strong tables, which have no saves.
func Identify(e *kv.Entry) {
	if isCausal := strings.ContainsFunc(e.Context, func(r rune) bool { return r < '0' || r > '9' }); isCausal {
		e.ReadID = rand.Uint64() | 1
	}
}

// IdentifyAll gives each entry a new ID, in place.
func IdentifyAll(entries []kv.Entry, err error) ([]kv.Entry, error) {
	for i := range entries {
		Identify(&entries[i])
	}
	return entries, err
}

// IdentifyEach gives each entry of a scan a new ID.
func IdentifyEach(entries iter.Seq2[kv.Entry, error]) iter.Seq2[kv.Entry, error] {
	return func(yield func(kv.Entry, error) bool) {
		entries(func(e kv.Entry, err error) bool {
			Identify(&e)
			return yield(e, err)
		})
	}
}

// IdentifyChanges gives each entry of a watch a new ID. It returns nil for nil.
func IdentifyChanges(changes iter.Seq2[kv.Change, error]) iter.Seq2[kv.Change, error] {
	if changes == nil {
		return nil
	}
	return func(yield func(kv.Change, error) bool) {
		changes(func(c kv.Change, err error) bool {
			Identify(&c.Entry)
			return yield(c, err)
		})
	}
}

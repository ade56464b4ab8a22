package contentkind

// Everything that the engine returns of a content table passes through these functions.

import (
	"iter"
	"slices"

	"github.com/kvnode/kvnode/internal/model/mediatype"
	"github.com/kvnode/kvnode/internal/model/ref"
	"github.com/kvnode/kvnode/kv"
)

// hideValue returns what a client sees of a stored value: nil in place of a reference, and the hash,
// size and type in any case.
func (k *Kind) hideValue(stored []byte) ([]byte, *kv.Content) {
	value, mediaType := ref.CutType(stored)
	mediaType, _ = mediatype.Normalize(mediaType) // a value from an ordinary table of the same name may have any
	if r, ok := ref.Parse(stored); ok {
		return nil, &kv.Content{Hash: r.Hash.String(), Size: r.Size, Type: mediaType}
	}
	c := k.contentOf(value)
	c.Type = mediaType
	return value, c
}

func (k *Kind) contentOf(value []byte) *kv.Content {
	return &kv.Content{Hash: ref.ContentHash(k.key, value).String(), Size: int64(len(value))}
}

func (k *Kind) hideVersion(v kv.Version) kv.Version {
	if !v.Deleted {
		v.Value, v.Content = k.hideValue(v.Value)
	}
	return v
}

// hideVersions returns copies, because the journal shares its versions with callers.
func (k *Kind) hideVersions(versions []kv.Version, base *kv.Version) ([]kv.Version, *kv.Version) {
	versions = slices.Clone(versions)
	for i, v := range versions {
		versions[i] = k.hideVersion(v)
	}
	if base != nil {
		base = new(k.hideVersion(*base))
	}
	return versions, base
}

func (k *Kind) hideEntry(e kv.Entry) kv.Entry {
	if e.Exists() {
		e.Value, e.Content = k.hideValue(e.Value)
	}
	e.Siblings, e.Base = k.hideVersions(e.Siblings, e.Base)
	return e
}

func (k *Kind) hideWritten(w kv.Written, err error) (kv.Written, error) {
	for i, e := range w.Previous {
		w.Previous[i] = k.hideEntry(e)
	}
	return w, err
}

func (k *Kind) hideChanges(changes iter.Seq2[kv.Change, error]) iter.Seq2[kv.Change, error] {
	return func(yield func(kv.Change, error) bool) {
		changes(func(c kv.Change, err error) bool {
			c.Entry = k.hideEntry(c.Entry)
			return yield(c, err)
		})
	}
}

// HideConflict hides the references in an entry of the journal. It looks at the values and not at
// the table, because the journal outlives a table.
func (k *Kind) HideConflict(c kv.Conflict) kv.Conflict {
	if !k.InUse(nil) {
		return c
	}
	if hasReference(c.Versions, c.Base) {
		c.Versions, c.Base = k.hideVersions(c.Versions, c.Base)
	}
	c.Calls = slices.Clone(c.Calls)
	for i, call := range c.Calls {
		c.Calls[i] = k.hideCall(call)
	}
	if ref.Is(c.Value) {
		c.Value, c.Content = k.hideValue(c.Value)
	}
	if c.Recorded != nil && ref.Is(c.Recorded.Value) {
		c.Recorded = new(*c.Recorded)
		c.Recorded.Value = nil
	}
	return c
}

func (k *Kind) hideCall(c kv.MergeCall) kv.MergeCall {
	if hasReference(c.Versions, c.Base) {
		c.Versions, c.Base = k.hideVersions(c.Versions, c.Base)
	}
	if ref.Is(c.Value) {
		c.Value = nil
	}
	return c
}

func hasReference(versions []kv.Version, base *kv.Version) bool {
	return slices.ContainsFunc(versions, func(v kv.Version) bool { return ref.Is(v.Value) }) || base != nil && ref.Is(base.Value)
}

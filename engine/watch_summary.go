package engine

// What a feed needs to compare a table with a device's copy, without reading values.

import (
	"encoding/base64"

	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/sync/feed/summary"
)

// Summary describes what Get would return, and reuses the memory of out. That stays true until a Bookmark shows a change.
// It returns false if the entry also depends on a handler or on the time, so that the caller needs Get.
func (r TableReader) Summary(key string, out *summary.Entry) bool {
	t := r.engine.shared.store.current(r.table)
	v, hash, isSole := t.partition(key).soleHash(key)
	isConstant := isSole && v.Ends.IsNever() && !t.hasTypedValues()
	if !isConstant {
		return false
	}
	tag := appendTag(make([]byte, 0, 64), tokenBinding(t, key), replica.VersionTagOf([]replica.Version{v}))
	*out = summary.Entry{
		Exists: !v.Deleted, Persistent: t.options.TTL != "",
		Tag: base64.RawURLEncoding.AppendEncode(out.Tag[:0], tag), ValueHash: hash,
	}
	return true
}

// Bookmark starts to track the changes of the keys that have one of the prefixes. The caller must close the result.
func (r TableReader) Bookmark(prefixes ...string) summary.Bookmark {
	return r.table.log.Bookmark(prefixes...)
}

func (p *partition) soleHash(key string) (replica.Version, uint64, bool) {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return p.rep.SoleHash(key)
}

package feed

// The siblings of a resolved key can be many times as large as its value. A device needs only their hashes, to
// recognize its own edits and to recover lost ones. It needs their values only if it shows them to programs.

import (
	"encoding/binary"
	"slices"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/kv"
)

// WithSiblingHashes returns a request for the entries of HashSiblings. The transport sends that option as it does
// Request.FetchesLarge.
func WithSiblingHashes(r Request) Request {
	r.wantsSiblingHashes = true
	return r
}

// WantsSiblingHashes reports whether a request is that of a device, and has been through WithSiblingHashes.
func WantsSiblingHashes(r Request) bool { return r.IsDevice && r.wantsSiblingHashes }

// HasResolvedSiblings reports whether HashSiblings changes an entry.
func HasResolvedSiblings(e *kv.Entry) bool {
	return e.State == kv.Resolved && e.Exists() && len(e.Siblings) > 1
}

// HashSiblings returns a resolved entry without the values of its siblings and its base, and the encoded hashes that
// must follow it and its overlaps. It returns any other entry as it is, and nil.
func HashSiblings(e *kv.Entry) (_ *kv.Entry, hashes []byte) {
	if !HasResolvedSiblings(e) {
		return e, nil
	}
	hashed := *e
	hashed.Siblings = slices.Clone(e.Siblings)
	hashes = binary.AppendUvarint([]byte{hashesOfSiblings}, uint64(len(e.Siblings)))
	for i, v := range e.Siblings {
		var hash uint64
		if !v.Deleted {
			hash = xxh3.Hash(v.Value)
		}
		hashes = binary.BigEndian.AppendUint64(hashes, hash)
		hashed.Siblings[i].Value = nil
	}
	if e.Base != nil {
		hashed.Base = new(*e.Base)
		hashed.Base.Value = nil
	}
	return &hashed, hashes
}

// skipSiblingHashes parses the hashes after an entry, if there are any. A kv.Entry has no place for them.
func (p *parser) skipSiblingHashes(e *kv.Entry) {
	if len(p.Left()) > 0 && p.Left()[0] == hashesOfSiblings {
		p.Take(1)
		p.Need(p.Number() == uint64(len(e.Siblings)))
		p.Take(uint64(sumBytes * len(e.Siblings)))
	}
}

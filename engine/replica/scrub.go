package replica

import "strings"

// Scrub is the cursor of one incremental pass over a replica's keys. The zero Scrub starts a new
// pass. It must be used with only one replica.
type Scrub struct {
	next uint64 // hash of the first key not yet visited
}

// Scrubbed is the result of one call of [Replica.Scrub].
type Scrubbed struct {
	// Broken lists the corrupt keys, in hash order.
	Broken []string
	// Keys and Bytes say how much was checked.
	Keys  int
	Bytes int64
	// Done is set when the pass is complete.
	Done bool
}

// Scrub continues the pass s: it recomputes fingerprints and compares them with the stored ones. It
// stops after maxKeys keys or maxBytes bytes of keys and values, but checks at least one key. Keys
// written during the pass may or may not be checked. It is read-only, so it may run concurrently
// with other read-only calls, each with its own Scrub.
func (r *Replica) Scrub(s *Scrub, maxKeys int, maxBytes int64) Scrubbed {
	var out Scrubbed
	var buf [1]Version
	out.Done = r.objects.trie.ascend(s.next, func(k slot) bool {
		s.next = k.keyHash
		if out.Keys > 0 && (out.Keys >= maxKeys || out.Bytes >= maxBytes) {
			return false
		}
		key, vs := k.key(), r.objects.versions(k.cell, &buf)
		if fingerprint(key, vs) != k.sum {
			out.Broken = append(out.Broken, strings.Clone(key))
		}
		out.Keys++
		out.Bytes += size(key, vs)
		return true
	})
	return out
}

package replica

import "strings"

// Scrub is one pass of a replica's audit of itself, some keys at a time. The zero Scrub is about to begin; it belongs to one replica.
type Scrub struct {
	next uint64 // place of the first key that was not looked at
}

// Scrubbed is what one turn of a Scrub has found.
type Scrubbed struct {
	// Broken is the keys whose versions are not those that were stored, in the order of their places.
	Broken []string
	// Keys and Bytes are how much was looked at.
	Keys  int
	Bytes int64
	// Done says that the pass is over.
	Done bool
}

// Scrub computes the fingerprints of up to maxKeys keys anew, from where s is, and compares them with those that were stored with them; it ends earlier
// after maxBytes bytes of keys and values. One key is always looked at. It only reads the replica: such calls, and others that read, may run side by
// side, each with its own Scrub. Keys that are written during the pass are looked at, or not.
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

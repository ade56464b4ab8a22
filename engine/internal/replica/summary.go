package replica

import "github.com/zeebo/xxh3"

// SoleHash is like Sole, but returns the XXH3 hash of the value instead of the value. Of the version, only Dot, Ends
// and Deleted are set.
func (r *Replica) SoleHash(key string) (v Version, hash uint64, ok bool) {
	// For more than 240 bytes, XXH3's hash of 64 bits is the low half of its hash of 128.
	if s, isSpilled := r.Spilled(key); isSpilled && s.Size() >= MinSpilledBytes {
		return Version{Dot: s.Dot(), Ends: s.Ends()}, s.at.valueHash.Lo, true
	}
	v, ok = r.Sole(key)
	return Version{Dot: v.Dot, Ends: v.Ends, Deleted: v.Deleted}, xxh3.Hash(v.Value), ok
}

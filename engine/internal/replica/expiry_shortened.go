package replica

// A device's edit keeps the expiry time that its key has on arrival. If somebody has shortened that, the key may be
// gone by then, and the edit would bring it back with the time that the device knew. So the replica of a three-way
// table remembers the shortened times, also of keys that are gone. They are neither stored nor replicated: each
// member sees the change for itself, and an edit of a key that it has forgotten is that of a deleted key.

// shortenedGeneration is the number of keys after which the older generation is dropped. A key takes about 32 bytes.
const shortenedGeneration = 1024

// shortenedExpiries has expiry times by the hash of their key. No key is in both generations.
type shortenedExpiries struct{ newer, older map[uint64]Instant }

func (s *shortenedExpiries) isEmpty() bool { return len(s.newer)+len(s.older) == 0 }

func (s *shortenedExpiries) get(key uint64) Instant {
	if end, ok := s.newer[key]; ok {
		return end
	}
	return s.older[key]
}

// set forgets the key if end is never.
func (s *shortenedExpiries) set(key uint64, end Instant) {
	delete(s.newer, key)
	delete(s.older, key)
	if end.IsNever() {
		return
	}
	if s.newer == nil || len(s.newer) >= shortenedGeneration {
		s.newer, s.older = map[uint64]Instant{}, s.newer
	}
	s.newer[key] = end
}

// ShortenedExpiry returns the expiry time that a key last had, if that was shortened. Otherwise it returns never.
// It is read-only.
func (r *Replica) ShortenedExpiry(key string) Instant {
	return r.threeWay.shortened.get(hashed(key).keyHash)
}

// noteExpiry is called with each change of a key's versions. It follows the later changes of a shortened time too.
func (r *Replica) noteExpiry(key string, old, next []Version) {
	s := &r.threeWay.shortened
	if !r.threeWay.isOn {
		return
	}
	hasNothingToNote := s.isEmpty() && isPlain(next)
	if hasNothingToNote || IsAbsent(next) { // the time must outlast its key
		return
	}
	from, to := r.expiryRule.ExpiryOf(old), r.expiryRule.ExpiryOf(next)
	isShortened := !IsAbsent(old) && !to.IsNever() && (from.IsNever() || from.isAfter(to))
	if isShortened || !r.ShortenedExpiry(key).IsNever() {
		s.set(hashed(key).keyHash, to)
	}
}

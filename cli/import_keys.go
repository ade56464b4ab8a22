package cli

import "crypto/sha256"

// maxRememberedKeys bounds the keys that an import remembers, to some 40 MB.
const maxRememberedKeys = 1_000_000

// storedKeys are the first keys that an import has stored, as hashes. The zero value remembers none.
type storedKeys struct {
	limit  int
	hashes map[keyHash]struct{}
	// isIncomplete says that a key has not fitted.
	isIncomplete bool
}

type keyHash [16]byte

func newStoredKeys(limit int) storedKeys {
	return storedKeys{limit: limit, hashes: map[keyHash]struct{}{}}
}

func hashKey(key string) keyHash {
	sum := sha256.Sum256([]byte(key))
	return keyHash(sum[:])
}

func (s *storedKeys) add(key string) {
	if len(s.hashes) < s.limit {
		s.hashes[hashKey(key)] = struct{}{}
	} else if !s.isIncomplete {
		s.isIncomplete = !s.has(key)
	}
}

func (s *storedKeys) has(key string) bool {
	_, ok := s.hashes[hashKey(key)]
	return ok
}

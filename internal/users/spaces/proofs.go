package spaces

// After a restore, a device asks whether a space that its user has lost was erased. A stranger must not learn that, and
// the table no longer has the membership. So feeds give each member a proof, whose key is in the backups.

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
)

// proofBytes is short, because each guess takes a request.
const proofBytes = 6

// Proofs returns a user's proofs for the spaces among some prefixes that the user may read, by prefix.
func (s *Service) Proofs(user string, prefixes []string) map[string]string {
	secret := s.mirror.secret()
	if secret == "" {
		return nil
	}
	proofs := map[string]string{}
	for _, prefix := range prefixes {
		if space := PrefixOf(prefix); space != "" {
			mac := hmac.New(sha256.New, []byte(secret))
			mac.Write([]byte(space + user))
			proofs[space] = base64.RawURLEncoding.EncodeToString(mac.Sum(nil)[:proofBytes])
		}
	}
	return proofs
}

// WasMember reports whether a proof shows that a user has been a member of a key's space.
func (s *Service) WasMember(user, key, proof string) bool {
	want, exists := s.Proofs(user, []string{key})[PrefixOf(key)]
	return exists && hmac.Equal([]byte(proof), []byte(want))
}

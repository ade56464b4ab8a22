package engine

import (
	"crypto/hmac"
	"crypto/sha256"
	"hash"
	"sync"
)

// signer makes the codes of tokens. Keying an HMAC costs more than a read does, so it keeps keyed
// ones. The zero signer is ready, and safe for concurrent use.
type signer struct{ pool sync.Pool }

type keyedMAC struct {
	hash.Hash

	secret []byte
	body   []byte // a copy, so that the caller's may stay on its stack
	sum    [sha256.Size]byte
}

// appendCode appends the code of a body to b. The secret must not be changed afterwards.
func (s *signer) appendCode(b, secret, body []byte) []byte {
	mac, _ := s.pool.Get().(*keyedMAC)
	if mac == nil || !hmac.Equal(mac.secret, secret) {
		mac = &keyedMAC{Hash: hmac.New(sha256.New, secret), secret: secret}
	}
	defer s.pool.Put(mac)
	mac.Reset()
	mac.body = append(mac.body[:0], body...)
	_, _ = mac.Write(mac.body) // a hash takes everything
	return append(b, mac.Sum(mac.sum[:0])[:tokenCode]...)
}

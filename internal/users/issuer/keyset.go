package issuer

import (
	"bytes"
	"cmp"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rsa"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/go-jose/go-jose/v4"
)

const (
	// maxKeys bounds the signatures that are checked for a token that does not name its key.
	maxKeys = 100
	// These are the minimum sizes of RFC 7518, sections 3.2 and 3.3.
	minSecretBytes, minRSABits = 32, 2048
)

// KeyID identifies a key by its content, whatever name its set gives it.
type KeyID [sha256.Size]byte

// KeySet is the keys with which one issuer signs. It is immutable. A nil *KeySet has no keys.
type KeySet struct {
	keys []key
	// skipped has the first maxKeys of the keys that cannot be used.
	skipped []skippedKey
}

type skippedKey struct {
	name string
	why  error
}

func (k skippedKey) String() string {
	return fmt.Sprintf("the key %.64q was skipped, because %v", k.name, k.why)
}

var errUnreadableKey = errors.New("it is not a well-formed RSA, ECDSA or Ed25519 key")

type key struct {
	id        KeyID
	name      string // "kid", which may be empty
	algorithm string
	verifier  any
}

// parseKeySet reads a JSON Web Key Set. It skips the keys that cannot verify signatures (RFC 7517, section 5):
// Keycloak's set has one for encryption, and a symmetric key in a public document would let anyone sign.
// A well-formed set may have no other keys, which is how a provider withdraws its last one.
func parseKeySet(raw []byte) (*KeySet, error) {
	var document struct {
		Keys []json.RawMessage `json:"keys"`
	}
	err := json.Unmarshal(raw, &document)
	if mistake, ok := errors.AsType[*json.SyntaxError](err); ok && bytes.HasPrefix(bytes.TrimSpace(raw), []byte("{")) {
		line := 1 + bytes.Count(raw[:mistake.Offset], []byte("\n"))
		return nil, fmt.Errorf("line %d is not valid JSON (%w): correct it", line, err)
	}
	if err != nil || document.Keys == nil {
		return nil, errors.New(`this is not a JSON Web Key Set, which begins with {"keys": [: use the provider's jwks_uri`)
	}
	set := &KeySet{}
	for _, text := range document.Keys {
		switch k, err := parseKey(text); {
		case err == nil:
			set.keys = append(set.keys, k)
		case len(set.skipped) < maxKeys:
			set.skipped = append(set.skipped, skippedKey{k.name, err})
		}
	}
	mayBeDamaged := slices.ContainsFunc(set.skipped, func(k skippedKey) bool { return errors.Is(k.why, errUnreadableKey) })
	switch {
	case len(set.keys) == 0 && mayBeDamaged:
		return nil, set.CheckNotEmpty()
	case len(set.keys) > maxKeys:
		return nil, fmt.Errorf("the set has %d keys, and the limit is %d: remove old ones at the provider", len(set.keys), maxKeys)
	}
	return set, nil
}

// parseKey returns a key, or its name and the reason why it cannot be used.
func parseKey(text []byte) (key, error) {
	var declared struct {
		Name       string   `json:"kid"`
		Type       string   `json:"kty"`
		Use        string   `json:"use"`
		Operations []string `json:"key_ops"`
	}
	_ = json.Unmarshal(text, &declared) // a malformed key is refused below
	k := key{name: declared.Name}
	isForSignatures := len(declared.Operations) == 0 || slices.Contains(declared.Operations, "verify") || slices.Contains(declared.Operations, "sign")
	var given jose.JSONWebKey
	switch {
	case declared.Use != "" && declared.Use != "sig":
		return k, fmt.Errorf(`its use is %.20q and not "sig"`, declared.Use)
	case !isForSignatures:
		return k, errors.New(`its key_ops lack "verify"`)
	case declared.Type == "oct":
		return k, errors.New("it is a shared secret")
	case given.UnmarshalJSON(text) != nil:
		return k, errUnreadableKey
	}
	public := given.Public()
	if short, ok := public.Key.(*rsa.PublicKey); ok && short.N.BitLen() < minRSABits {
		return k, fmt.Errorf("it has %d bits, and RSA needs %d", short.N.BitLen(), minRSABits)
	}
	allowed := algorithmsOf(public.Key)
	thumbprint, err := public.Thumbprint(crypto.SHA256)
	if err != nil || len(allowed) == 0 {
		return k, errUnreadableKey
	}
	algorithm := cmp.Or(given.Algorithm, allowed[0])
	if !slices.Contains(allowed, algorithm) {
		return k, fmt.Errorf("its algorithm %.20q is not among %v", algorithm, allowed)
	}
	return key{id: KeyID(thumbprint), name: given.KeyID, algorithm: algorithm, verifier: public.Key}, nil
}

// algorithmsOf returns the algorithms that a key may declare. The first applies if it declares none.
func algorithmsOf(public any) []string {
	switch public := public.(type) {
	case *rsa.PublicKey:
		return []string{"RS256", "RS384", "RS512", "PS256", "PS384", "PS512"}
	case *ecdsa.PublicKey:
		return map[int][]string{256: {"ES256"}, 384: {"ES384"}, 521: {"ES512"}}[public.Params().BitSize]
	case ed25519.PublicKey:
		return []string{"EdDSA"}
	}
	return nil
}

// parseSecret returns the set of one shared secret, which is one line of text.
func parseSecret(raw []byte) (*KeySet, error) {
	secret := bytes.TrimSpace(raw)
	switch {
	case bytes.HasPrefix(secret, []byte("-----BEGIN")) || bytes.HasPrefix(secret, []byte("{")) && json.Valid(secret):
		return nil, errors.New("this is a key and not a secret, so anyone who knows it could sign tokens: give a JSON Web Key Set as keys instead")
	case len(secret) < minSecretBytes:
		return nil, fmt.Errorf("the secret has %d bytes: use a random one of at least %d", len(secret), minSecretBytes)
	}
	return &KeySet{keys: []key{{id: sha256.Sum256(secret), algorithm: "HS256", verifier: secret}}}, nil
}

// Has reports whether the set contains a key.
func (s *KeySet) Has(id KeyID) bool {
	return s != nil && slices.ContainsFunc(s.keys, func(k key) bool { return k.id == id })
}

// hasNameOf reports whether a token names a key of the set, even an unusable one.
func (s *KeySet) hasNameOf(t *Token) bool {
	name := t.signed.Signatures[0].Header.KeyID
	if s == nil || name == "" {
		return false
	}
	for _, k := range s.skipped {
		if k.name == name {
			return true
		}
	}
	return slices.ContainsFunc(s.keys, func(k key) bool { return k.name == name })
}

// CheckNotEmpty returns an error if the set has no usable key. It returns nil for a set that has not been fetched.
func (s *KeySet) CheckNotEmpty() error {
	if s == nil || len(s.keys) > 0 {
		return nil
	}
	why := "it is empty"
	if len(s.skipped) > 0 {
		why = s.skipped[0].String()
	}
	return fmt.Errorf("the set has no public key for signatures (%s): add one, or if the provider signs with a shared secret, give that instead", why)
}

// refusal returns ErrBadSignature for a token that verify has refused, with the reason if the set shows one.
func (s *KeySet) refusal(t *Token) error {
	if s == nil {
		return ErrBadSignature
	}
	header := t.signed.Signatures[0].Header
	for _, k := range s.skipped {
		if k.name == header.KeyID {
			return fmt.Errorf("%w (%s)", ErrBadSignature, k)
		}
	}
	if len(s.keys) == 0 {
		return fmt.Errorf("%w (the provider has withdrawn all keys, or signs with a shared secret)", ErrBadSignature)
	}
	if i := slices.IndexFunc(s.keys, func(k key) bool { return k.name == header.KeyID }); i >= 0 && s.keys[i].algorithm != header.Algorithm {
		return fmt.Errorf("%w (the key %.64q is for %s, and the token has %s)", ErrBadSignature, header.KeyID, s.keys[i].algorithm, header.Algorithm)
	}
	return ErrBadSignature
}

// verify returns the key that has signed a token, if it is in the set.
func (s *KeySet) verify(t *Token) (_ KeyID, ok bool) {
	if s == nil {
		return KeyID{}, false
	}
	header := t.signed.Signatures[0].Header
	for _, k := range s.keys {
		namesAnotherKey := header.KeyID != "" && k.name != "" && header.KeyID != k.name
		if namesAnotherKey || k.algorithm != header.Algorithm {
			continue
		}
		if _, err := t.signed.Verify(k.verifier); err == nil {
			return k.id, true
		}
	}
	return KeyID{}, false
}

// Package devkey stands in for an identity provider during development: it makes a key pair, and signs
// tokens with it.
package devkey

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/go-jose/go-jose/v4"
)

// Key is a private key for ES256.
type Key struct{ private jose.JSONWebKey }

// New returns a random key.
func New() (*Key, error) {
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("make a key: %w", err)
	}
	k := &Key{jose.JSONWebKey{Key: private, Algorithm: string(jose.ES256), Use: "sig"}}
	thumbprint, err := k.private.Thumbprint(crypto.SHA256)
	k.private.KeyID = base64.RawURLEncoding.EncodeToString(thumbprint)
	return k, err
}

// Parse reads a result of Encode.
func Parse(raw []byte) (*Key, error) {
	var k Key
	if k.private.UnmarshalJSON(raw) != nil || k.private.IsPublic() || k.private.Algorithm != string(jose.ES256) {
		return nil, errors.New("this is not a private key that 'kvnode user issuer add --dev' has made")
	}
	return &k, nil
}

// Encode returns the private key as a JSON Web Key.
func (k *Key) Encode() ([]byte, error) { return json.MarshalIndent(k.private, "", "  ") }

// KeySet returns the JSON Web Key Set with which nodes verify the key's tokens.
func (k *Key) KeySet() ([]byte, error) {
	return json.MarshalIndent(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{k.private.Public()}}, "", "  ")
}

// Claims are the contents of a token.
type Claims struct {
	Issuer, Audience, Subject string
	Expires                   time.Time
	// More has further claims. They replace those above that have the same name.
	More map[string]any
}

// Sign returns a token.
func (k *Key) Sign(c Claims) (string, error) {
	claims := map[string]any{"iss": c.Issuer, "aud": c.Audience, "sub": c.Subject, "iat": time.Now().Unix(), "exp": c.Expires.Unix()}
	maps.Copy(claims, c.More)
	payload, err := json.Marshal(claims)
	if err != nil {
		return "", fmt.Errorf("encode the claims: %w", err)
	}
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: k.private}, new(jose.SignerOptions).WithType("JWT"))
	if err != nil {
		return "", fmt.Errorf("sign the token: %w", err)
	}
	signed, err := signer.Sign(payload)
	if err != nil {
		return "", fmt.Errorf("sign the token: %w", err)
	}
	return signed.CompactSerialize()
}

package issuer_test

import (
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/users/issuer"
)

func ecKey(t *testing.T) jose.JSONWebKey {
	t.Helper()
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(t, err)
	return jose.JSONWebKey{Key: private, Algorithm: "ES256", KeyID: rand.Text()}
}

// sign returns a token with the required claims, which more may replace.
func sign(t *testing.T, key jose.JSONWebKey, options *jose.SignerOptions, more string) string {
	t.Helper()
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.SignatureAlgorithm(key.Algorithm), Key: key}, options)
	require.NoError(t, err)
	signed, err := signer.Sign([]byte(`{"iss":"i","aud":"a","sub":"anna","exp":1000` + strings.TrimSuffix(","+more, ",") + "}"))
	require.NoError(t, err)
	text, err := signed.CompactSerialize()
	require.NoError(t, err)
	return text
}

func parse(t *testing.T, text string) *issuer.Token {
	t.Helper()
	token, err := issuer.ParseToken(text)
	require.NoError(t, err)
	return token
}

func keySet(t *testing.T, keys ...any) string {
	t.Helper()
	text, err := json.Marshal(map[string]any{"keys": keys})
	require.NoError(t, err)
	return string(text)
}

func fileWith(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func open(t *testing.T, l issuer.Location, dir string) *issuer.Source {
	t.Helper()
	require.NoError(t, l.Check())
	source, err := issuer.Open(l, dir, slog.New(slog.DiscardHandler))
	require.NoError(t, err)
	return source
}

func verify(t *testing.T, s *issuer.Source, text string, now time.Time) error {
	t.Helper()
	_, err := s.Verify(t.Context(), parse(t, text), now)
	return err
}

func TestMalformedTokensAreRefused(t *testing.T) {
	t.Parallel()
	key, encode := ecKey(t), base64.RawURLEncoding.EncodeToString
	claims := strings.Split(sign(t, key, nil, ""), ".")[1]
	for _, c := range [][2]string{
		{encode([]byte(`{"alg":"none"}`)) + "." + claims + ".", `algorithm "none"`},
		{encode([]byte(`{"alg":"nOnE"}`)) + "." + claims + ".", "algorithm"},
		{"a.b.c.d.e", "not a signed JWT"},
		{sign(t, key, nil, `"x":"`+strings.Repeat("x", issuer.MaxTokenBytes)+`"`), "limit"},
		{sign(t, key, new(jose.SignerOptions).WithType("logout+jwt"), ""), "type"},
		{sign(t, key, nil, `"iss":null`), "claim iss"},
		{sign(t, key, nil, `"events":{"http://schemas.openid.net/event/backchannel-logout":{}}`), "logout token"},
		{sign(t, key, nil, `"exp":null,"EXP":1000`), "claim exp"},
		{sign(t, key, nil, `"exp":"1000"`), "claim exp"},
		{sign(t, key, nil, `"nbf":"soon"`), "claim nbf"},
		{sign(t, key, nil, `"sub":""`), "claim sub"},
		{sign(t, key, nil, `"sub":["a"]`), "claim sub"},
		{sign(t, key, nil, `"sub":"a\nb"`), "claim sub"},
		{sign(t, key, nil, `"sub":"`+strings.Repeat("x", 256)+`"`), "claim sub"},
	} {
		_, err := issuer.ParseToken(c[0])
		require.ErrorContains(t, err, c[1])
	}
}

func TestTimesHaveAMinuteOfTolerance(t *testing.T) {
	t.Parallel()
	token := parse(t, sign(t, ecKey(t), new(jose.SignerOptions).WithType("at+jwt"), `"nbf":500.5`))
	for seconds, isValid := range map[int64]bool{440: false, 441: true, 1059: true, 1060: false} {
		require.Equal(t, isValid, token.CheckTime(time.Unix(seconds, 0)) == nil, seconds)
	}
	for _, exp := range []string{"1e300", "1798700000000"} {
		_, err := issuer.ParseToken(sign(t, ecKey(t), nil, `"exp":`+exp))
		require.ErrorContains(t, err, "milliseconds")
	}
}

func TestTheKeyDecidesTheAlgorithm(t *testing.T) {
	t.Parallel()
	private, err := rsa.GenerateKey(rand.Reader, 2048)
	require.NoError(t, err)
	_, edwards, err := ed25519.GenerateKey(rand.Reader)
	require.NoError(t, err)
	der, err := x509.MarshalPKIXPublicKey(&private.PublicKey)
	require.NoError(t, err)
	publicPEM, published, forEncryption := pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der}), []byte(rand.Text()+rand.Text()), ecKey(t)
	forEncryption.Use = "enc"
	set := keySet(t, jose.JSONWebKey{Key: &private.PublicKey, KeyID: "r"}, jose.JSONWebKey{Key: edwards.Public(), KeyID: "e"},
		jose.JSONWebKey{Key: published, KeyID: "s"}, forEncryption.Public(), map[string]string{"kty": "unknown"})
	source := open(t, issuer.Location{Keys: fileWith(t, set)}, "")

	for _, key := range []jose.JSONWebKey{{Key: private, Algorithm: "RS256", KeyID: "r"}, {Key: private, Algorithm: "RS256"}, {Key: edwards, Algorithm: "EdDSA", KeyID: "e"}} {
		require.NoError(t, verify(t, source, sign(t, key, nil, ""), time.Now()))
	}
	for _, key := range []jose.JSONWebKey{
		{Key: private, Algorithm: "PS256", KeyID: "r"},
		{Key: private, Algorithm: "RS256", KeyID: "e"},
		forEncryption,
		{Key: publicPEM, Algorithm: "HS256", KeyID: "r"},
		{Key: der, Algorithm: "HS256", KeyID: "r"},
		{Key: []byte(set), Algorithm: "HS256"},
		{Key: published, Algorithm: "HS256", KeyID: "s"},
	} {
		require.ErrorIs(t, verify(t, source, sign(t, key, nil, ""), time.Now()), issuer.ErrBadSignature, key.Algorithm+" "+key.KeyID)
	}
	require.ErrorIs(t, verify(t, source, sign(t, ecKey(t), &jose.SignerOptions{EmbedJWK: true}, ""), time.Now()), issuer.ErrBadSignature)

	for _, secret := range []string{string(publicPEM), set, "short"} {
		_, err := issuer.Open(issuer.Location{Secret: fileWith(t, secret)}, "", nil)
		require.Error(t, err)
	}
	shared := open(t, issuer.Location{Secret: fileWith(t, "\ufeff"+string(published)+"\r\n")}, "")
	require.NoError(t, verify(t, shared, sign(t, jose.JSONWebKey{Key: published, Algorithm: "HS256", KeyID: "any"}, nil, ""), time.Now()))
}

func FuzzParseToken(f *testing.F) {
	f.Add(`{"alg":"ES256"}`, `{"iss":"i","aud":["a"],"sub":7,"exp":1e9,"a":{"b":[1]}}`)
	f.Fuzz(func(t *testing.T, header, claims string) {
		encode := base64.RawURLEncoding.EncodeToString
		if token, err := issuer.ParseToken(encode([]byte(header)) + "." + encode([]byte(claims)) + ".AAAA"); err == nil {
			require.NotEmpty(t, token.Subject)
			require.NotContains(t, token.Values("a.b"), "")
		}
	})
}

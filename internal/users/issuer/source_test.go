package issuer_test

import (
	"cmp"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/users/issuer"
)

// provider serves discovery and a key set. An empty set is an outage.
type provider struct {
	*httptest.Server

	mu                  sync.Mutex
	keys, name, keysURL string
	fetches             int
}

func newProvider(t *testing.T, keys string) *provider {
	t.Helper()
	p := &provider{keys: keys}
	p.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		p.mu.Lock()
		defer p.mu.Unlock()
		switch {
		case r.URL.Path == "/.well-known/openid-configuration":
			p.fetches++
			_, _ = fmt.Fprintf(w, `{"issuer":%q,"jwks_uri":%q}`, cmp.Or(p.name, p.URL+"/"), cmp.Or(p.keysURL, p.URL+"/keys"))
		case r.URL.Path == "/moved":
			http.Redirect(w, r, "ftp://127.0.0.1/keys", http.StatusFound)
		case p.keys == "":
			w.WriteHeader(http.StatusServiceUnavailable)
		default:
			_, _ = fmt.Fprint(w, p.keys)
		}
	}))
	t.Cleanup(p.Close)
	return p
}

func (p *provider) location() issuer.Location { return issuer.Location{Issuer: p.URL + "/"} }

func (p *provider) serve(keys string) (fetches int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.keys = keys
	return p.fetches
}

func TestAnUnknownKeyIsFetchedAtMostOnceAMinute(t *testing.T) {
	t.Parallel()
	first, second, third, now := ecKey(t), ecKey(t), ecKey(t), time.Now()
	p := newProvider(t, keySet(t, first.Public()))
	source := open(t, p.location(), "")
	source.Refresh(t.Context(), now)

	p.serve(keySet(t, first.Public(), second.Public()))
	require.NoError(t, verify(t, source, sign(t, second, nil, ""), now))
	require.Equal(t, 2, p.serve(keySet(t, second.Public(), third.Public())))
	require.ErrorIs(t, verify(t, source, sign(t, third, nil, ""), now.Add(59*time.Second)), issuer.ErrUnknownKey)
	require.NoError(t, verify(t, source, sign(t, third, nil, ""), now.Add(time.Minute)))
	require.Equal(t, 3, p.serve(keySet(t, third.Public())))

	source.Refresh(t.Context(), now.Add(time.Hour))
	require.NoError(t, verify(t, source, sign(t, second, nil, ""), now.Add(time.Hour)))
	source.Refresh(t.Context(), now.Add(time.Hour+time.Minute))
	require.ErrorIs(t, verify(t, source, sign(t, second, nil, ""), now.Add(time.Hour+time.Minute)), issuer.ErrBadSignature)
}

func TestABadTokenDoesNotGetThoseOfANewKeyRefused(t *testing.T) {
	t.Parallel()
	withdrawn, old, next, now := ecKey(t), ecKey(t), ecKey(t), time.Now()
	named := func(name string) jose.JSONWebKey {
		key := ecKey(t)
		key.KeyID = name
		return key
	}
	for name, c := range map[string]struct {
		key    jose.JSONWebKey
		atOnce error
	}{
		"wrong signature": {key: named(old.KeyID)},
		"wrong algorithm": {key: jose.JSONWebKey{Key: make([]byte, 32), Algorithm: "HS256", KeyID: old.KeyID}},
		"withdrawn key":   {key: withdrawn},
		"invented name":   {named("invented"), issuer.ErrUnknownKey},
		"no name":         {named(""), issuer.ErrUnknownKey},
	} {
		p, file := newProvider(t, keySet(t, withdrawn.Public())), fileWith(t, keySet(t, old.Public()))
		remote, local := open(t, p.location(), ""), open(t, issuer.Location{Issuer: "i", Keys: file}, "")
		remote.Refresh(t.Context(), now.Add(-time.Hour))
		p.serve(keySet(t, old.Public()))
		remote.Refresh(t.Context(), now)
		bad, good := sign(t, c.key, new(jose.SignerOptions).WithHeader("kid", c.key.KeyID), ""), sign(t, next, nil, "")
		require.ErrorIs(t, verify(t, remote, bad, now), issuer.ErrBadSignature, name)
		require.ErrorIs(t, verify(t, remote, bad, now), cmp.Or(c.atOnce, issuer.ErrBadSignature), name)
		require.Equal(t, 3, p.serve(keySet(t, next.Public())), name)
		require.ErrorIs(t, verify(t, remote, good, now), c.atOnce, name)
		require.NoError(t, verify(t, remote, good, now.Add(time.Minute)), name)

		require.ErrorIs(t, verify(t, local, bad, now), issuer.ErrBadSignature, name)
		require.NoError(t, os.WriteFile(file, []byte(keySet(t, next.Public())), 0o600))
		require.NoError(t, verify(t, local, good, now), name)
	}
}

func TestAWithdrawnKeyEndsAsSoonAsAFetchIsMadeDue(t *testing.T) {
	t.Parallel()
	leaked, now := ecKey(t), time.Now()
	p := newProvider(t, keySet(t, leaked.Public()))
	source := open(t, p.location(), "")
	source.Refresh(t.Context(), now)
	p.serve(keySet(t, new(ecKey(t)).Public()))
	source.Refresh(t.Context(), now)
	require.NoError(t, verify(t, source, sign(t, leaked, nil, ""), now))
	source.MakeDue()
	source.Refresh(t.Context(), now)
	require.ErrorIs(t, verify(t, source, sign(t, leaked, nil, ""), now), issuer.ErrBadSignature)
}

func TestTheLastGoodKeysOutlastAnOutageAndARestart(t *testing.T) {
	t.Parallel()
	key, dir, now := ecKey(t), t.TempDir(), time.Now()
	p := newProvider(t, "")
	source := open(t, p.location(), dir)
	require.ErrorIs(t, verify(t, source, sign(t, key, nil, ""), now), issuer.ErrNoKeys)
	p.serve(keySet(t, key.Public()))
	require.NoError(t, verify(t, source, sign(t, key, nil, ""), now.Add(5*time.Second)))

	for _, broken := range []string{"", "<html>", `{}`, `{"keys":null}`, `{"keys":[{"kty":"RSA"}]}`, strings.Repeat(" ", 2<<20) + keySet(t, new(ecKey(t)).Public())} {
		p.serve(broken)
		restarted := open(t, p.location(), dir)
		restarted.Refresh(t.Context(), now)
		require.NoError(t, verify(t, restarted, sign(t, key, nil, ""), now))
		require.ErrorIs(t, verify(t, restarted, sign(t, ecKey(t), nil, ""), now), issuer.ErrNoKeys)
	}
}

func TestKeysComeOnlyFromTheIssuerAndOverASafeConnection(t *testing.T) {
	t.Parallel()
	for _, l := range []issuer.Location{
		{Issuer: "http://login.example.com"},
		{Issuer: "login.example.com"},
		{Issuer: "i", Keys: "http://127.0.0.1.example.com/keys"},
		{Issuer: "https://login.example.com/.well-known/openid-configuration"},
		{Issuer: "i", Keys: "a", Secret: "b"},
	} {
		require.Error(t, l.Check(), l)
	}
	key := ecKey(t)
	for advice, configure := range map[string]func(*provider){
		"calls itself":    func(p *provider) { p.name = p.URL },
		"for each tenant": func(p *provider) { p.name = p.URL + "/{tenantid}/v2.0" },
		"only over HTTPS": func(p *provider) { p.keysURL = p.URL + "/moved" },
	} {
		p := newProvider(t, keySet(t, key.Public()))
		p.mu.Lock()
		configure(p)
		p.mu.Unlock()
		require.ErrorContains(t, verify(t, open(t, p.location(), ""), sign(t, key, nil, ""), time.Now()), advice)
	}
}

func TestASetWithoutTheKeyWithdrawsItAndSaysWhy(t *testing.T) {
	t.Parallel()
	key, now := ecKey(t), time.Now()
	good, token := keySet(t, key.Public()), sign(t, key, nil, "")
	with := func(member string) string { return strings.Replace(good, `"alg":"ES256"`, member, 1) }
	for why, set := range map[string]string{
		"withdrawn all keys":  `{"keys":[]}`,
		`its use is "enc"`:    with(`"use":"enc"`),
		"its key_ops lack":    with(`"key_ops":["encrypt","wrapKey"]`),
		`algorithm "ECDH-ES"`: with(`"alg":"ECDH-ES"`),
		"it has 1008 bits":    keySet(t, map[string]string{"kid": key.KeyID, "kty": "RSA", "e": "AQAB", "n": strings.Repeat("_", 168)}),
	} {
		p, dir := newProvider(t, good), t.TempDir()
		source := open(t, p.location(), dir)
		require.NoError(t, verify(t, source, token, now))
		p.serve(set)
		source.Refresh(t.Context(), now.Add(time.Hour))
		err := verify(t, source, token, now.Add(time.Hour))
		require.ErrorIs(t, err, issuer.ErrBadSignature)
		require.ErrorContains(t, err, why)

		p.serve("")
		require.Error(t, verify(t, open(t, p.location(), dir), token, now), "a restart does not bring the key back")
		p.serve(with(`"key_ops":["verify"]`))
		require.NoError(t, verify(t, source, token, now.Add(time.Hour+time.Minute)))
	}
}

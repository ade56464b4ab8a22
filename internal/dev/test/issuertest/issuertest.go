// Package issuertest is an identity provider for tests.
package issuertest

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/users/issuer/devkey"
)

// Issuer signs tokens for the issuer "app" of a users file.
type Issuer struct {
	key  *devkey.Key
	keys string
}

// New makes a key pair, and writes its public half to a file.
func New(tb testing.TB) *Issuer {
	tb.Helper()
	key, err := devkey.New()
	require.NoError(tb, err)
	public, err := key.KeySet()
	require.NoError(tb, err)
	i := &Issuer{key: key, keys: filepath.Join(tb.TempDir(), "keys.json")}
	require.NoError(tb, os.WriteFile(i.keys, public, 0o600))
	return i
}

// Section returns the part of a users file that names the issuer. fields are its further fields, as in "write: ['t:{sub}/']".
func (i *Issuer) Section(fields string) string {
	return fmt.Sprintf("issuers:\n- {name: app, issuer: 'urn:app', audience: kvnode, keys: %q, %s}\n", i.keys, fields)
}

// Token returns a token that is valid for an hour. more has further claims, or replaces the usual ones.
func (i *Issuer) Token(tb testing.TB, subject string, more map[string]any) string {
	tb.Helper()
	token, err := i.key.Sign(devkey.Claims{Issuer: "urn:app", Audience: "kvnode", Subject: subject, Expires: time.Now().Add(time.Hour), More: more})
	require.NoError(tb, err)
	return token
}

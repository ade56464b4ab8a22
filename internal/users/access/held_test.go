package access_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/users/access"
)

func TestHeldPrefixesThatCouldShareKeysAreRefused(t *testing.T) {
	t.Parallel()
	for fields, refusal := range map[string]string{
		"held: ['orders:co/{org}/'], held_with: [photos], write: ['*:co/{office}/']":    "",
		"held: ['orders:co/{org}/', 'visits:co/{org}/']":                                "",
		"held: ['orders:order/{org}/', 'visits:visit/{org}/'], held_with: [photos]":     "",
		"held: ['orders:co/{org}/', 'visits:co/{org}/'], held_with: [photos]":           "could cover the same keys of the table photos",
		"held: ['orders:co/{org}/', 'orders:co/{org}/{site}/']":                         "could cover the same keys",
		"held: ['orders:co/{org}/'], held_with: [photos], write: ['photos:{sub}/']":     "cannot be combined",
		"held: ['orders:{org}/'], held_with: [notes], spaces: members, shared: [notes]": "could reach the keys of spaces",
		"held: [orders]":             "ends with '/'",
		"held: ['orders:co-{org}.']": "ends with '/'",
		"held: ['order*:co/{org}/']": "without a pattern",
		"held_with: [photos]":        "needs a held prefix",
	} {
		_, err := access.Parse([]byte("issuers: [{name: app, issuer: 'https://login.test', audience: kvnode, " + fields + "}]"))
		if refusal == "" {
			require.NoError(t, err, fields)
		} else {
			require.ErrorContains(t, err, refusal, fields)
		}
	}
}

func TestAStoredFileKeepsItsHeldPrefixes(t *testing.T) {
	t.Parallel()
	f, err := access.ReadFile("testdata/held.yaml")
	require.NoError(t, err)
	app, before := f.Issuer("app"), f.Fingerprint()
	require.Equal(t, []string{"orders:co/{org}/"}, app.Held)
	require.Equal(t, []string{"photos"}, app.HeldWith)
	require.Equal(t, access.Limits{HeldBytes: 2 << 30, ContentHeldBytes: 64 << 30}, app.Limits)
	app.HeldWith = nil
	require.NotEqual(t, before, f.Fingerprint(), "nodes must notice that their files differ")
}

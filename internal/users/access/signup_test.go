package access_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/users/access"
)

func TestRulesForSignUpSurviveAnEditOrAreRefused(t *testing.T) {
	t.Parallel()
	parse := func(fields string) (*access.File, error) {
		return access.Parse([]byte("users: [{name: root, admin: ['*'], certificate: true}]\n" +
			"issuers: [{name: app, issuer: i, audience: a, keys: k.json, write: ['notes:user/{sub}/'], " + fields + "}]"))
	}
	const spaces = "spaces: members, authored: [presence]"
	seen := map[string]bool{}
	for _, fields := range []string{
		"", ", new_accounts: {age: 36h}", ", new_accounts: {percent: 25}", ", new_accounts: {percent: 25, age: 36h}", ", blocked: ['007', 'a: b']",
		", table_limits: {presence: {ttl: 90s}}", ", table_limits: {presence: {ttl: 90s, value_bytes: 16KiB}, notes: {stored_bytes: 1001}}",
	} {
		f, err := parse(spaces + fields)
		require.NoError(t, err)
		require.NotContains(t, seen, f.Fingerprint(), fields)
		seen[f.Fingerprint()] = true
		text, err := f.Encode() // which checks that the text means the same
		require.NoError(t, err, fields)
		if fields == "" {
			require.NotRegexp(t, "new_accounts|table_limits|blocked", string(text), "0.3.0 would refuse the file")
		}
	}
	for fields, want := range map[string]string{
		"new_accounts: {percent: 25}":             "give this issuer spaces",
		"new_accounts: {percent: 51}":             "from 1 to 50",
		"blocked: ['']":                           "empty subject",
		"blocked: ['app:']":                       "empty subject",
		"table_limits: {nots: {ttl: 1s}}":         "correct its name",
		"table_limits: {notes: {ttl: none}}":      "bad duration",
		"table_limits: {notes: {value_bytes: 0}}": "cannot be 0",
		"table_limits: {notes: {streams: 1}}":     "unknown field",
	} {
		_, err := parse(fields)
		require.ErrorContains(t, err, want)
	}
}

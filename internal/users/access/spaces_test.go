package access_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/users/access"
)

func TestOnlyMembershipsGrantTheKeysOfSpaces(t *testing.T) {
	const sharing = "spaces: members, shared: [notes], authored: [comments]"
	for _, c := range []struct{ first, second, want string }{
		{sharing + ", write: ['*:user/{sub}/', 'notes:spaces/', other]", "spaces: m2, shared: [n2]", ""},
		{sharing + ", read: [notes]", "read: [x]", "could reach"},
		{sharing, "read: ['comm*:{sub}/']", "could reach"},
		{sharing, "write: ['notes:space/{team}/']", "could reach"},
		{sharing, "write: ['notes:sp{sub}/']", "could reach"},
		{sharing, "read: [members]", "could reach"},
		{sharing, "spaces: m2, shared: [comments]", "named twice"},
		{sharing, "spaces: members, shared: [n2]", "named twice"},
		{sharing, "spaces: m2", "need a table"},
		{sharing, "shared: [n2]", "need spaces"},
		{sharing, "spaces: m2, shared: ['n*']", "without a pattern"},
		{sharing + ", limits: {space_members: 5000}", "read: [x]", "at most"},
	} {
		_, err := access.Parse(fmt.Appendf(nil, "users: []\nissuers:\n- {name: a, issuer: 'https://a.example', audience: k, %s}\n"+
			"- {name: b, issuer: 'https://b.example', audience: k, %s}\n", c.first, c.second))
		if c.want == "" {
			require.NoError(t, err)
		} else {
			require.ErrorContains(t, err, c.want, "%v", c)
		}
	}
}

func TestKeysFindsOneOfManyPrefixes(t *testing.T) {
	var keys access.Keys
	for i := 2; i < 998; i += 2 {
		keys.Prefixes = append(keys.Prefixes, fmt.Sprintf("%03d/", i))
	}
	for i := 1; i < 998; i++ {
		require.Equal(t, i%2 == 0, keys.Has(fmt.Sprintf("%03d/k", i)))
		require.Equal(t, i%2 == 0, keys.Has(fmt.Sprintf("%03d/", i)))
		require.False(t, keys.Has(fmt.Sprintf("%03d", i)))
	}
}

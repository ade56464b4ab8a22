package publisher

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/internal/users/access"
)

func TestOnlyTheEditsOfOneKeyEnterTheWindowTogether(t *testing.T) {
	t.Parallel()
	edit := func(key string) span { return span{key: key, isEdit: true} }
	for name, run := range map[string]struct {
		sections [][]span
		want     bool
	}{
		"one key":                     {[][]span{{edit("anna/a")}, {edit("anna/a")}}, true},
		"beside an unreadable key":    {[][]span{{edit("anna/a"), edit("ben/b")}}, true},
		"two keys in a section":       {[][]span{{edit("anna/a"), edit("anna/b")}}, false},
		"two keys in two sections":    {[][]span{{edit("anna/a")}, {edit("anna/b")}}, false},
		"after a value that is whole": {[][]span{{{key: "anna/b"}}, {edit("anna/a")}}, false},
	} {
		o := output{window: new(feed.Window)}
		for _, spans := range run.sections {
			s := section{table: identity{name: "t"}, forDevices: &deviceSection{spans: spans}}
			o.prepareFor(&s, access.Keys{Prefixes: []string{"anna/"}})
		}
		require.Equal(t, run.want, o.hasOnlyEdits(), name)
	}
}

package publisher

import (
	"io"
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

func TestTheConfirmationOfAnotherKeyStaysOutOfTheWindow(t *testing.T) {
	t.Parallel()
	shared, private := feed.Subject{Table: "t", Key: "shared"}, feed.Subject{Table: "t", Key: "anna/diagnosis"}
	for name, run := range map[string]struct {
		confirmed []feed.Subject
		want      bool
	}{
		"the edited key": {[]feed.Subject{shared, shared}, true},
		"another key":    {[]feed.Subject{private}, false},
		"both":           {[]feed.Subject{shared, private}, false},
	} {
		// The error keeps the output from writing.
		c := connection{publisher: new(Publisher), device: new(device), out: output{window: new(feed.Window), edited: shared, err: io.EOF}}
		c.deliverToDevice(delivery{batch: new(batch), confirmations: []byte("sections"), confirmed: run.confirmed}, new(feed.Frame))
		require.Equal(t, run.want, c.out.hasOnlyEdits(), name)
	}
}

package engine

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/receipt"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/kv"
)

func TestWritesAreMarkedWithTheirUserAndDevice(t *testing.T) {
	f := newTestCluster(t, "a")
	f.run(6 * time.Second)
	c, pushed := f.core("a"), &receipt.Receipt{User: "anna", Device: [16]byte{0xab, 15: 1}}
	pushedWithoutUser := &receipt.Receipt{Device: pushed.Device}
	const device = "ab000000000000000000000000000001"
	for _, tc := range []struct {
		name, user string
		history    kv.TTL
		write      replica.Write
		tag        replica.Tag
		author     *kv.Author
	}{
		{name: "no user"},
		{name: "a user", user: "anna", tag: 1, author: &kv.Author{User: "anna"}},
		{name: "a table with a history", user: "anna", history: "30d", author: &kv.Author{User: "anna"}},
		{name: "a device", user: "anna", write: replica.Write{Receipt: pushed}, author: &kv.Author{User: "anna", Device: device}},
		{name: "a device without a user", write: replica.Write{Receipt: pushedWithoutUser}, author: &kv.Author{Device: device}},
		{name: "a settlement", user: "anna", write: replica.Write{Edit: &merge.Edit{Writer: merge.Settler}}},
		{name: "a long name", user: strings.Repeat("x", 40_000), author: &kv.Author{User: strings.Repeat("x", maxAuthorBytes)}},
	} {
		ws := []replica.Write{tc.write}
		c.shared.tagWrites(&table{options: kv.TableOptions{History: tc.history}, parts: [Partitions]*partition{{}}}, tc.user, ws)
		require.Equal(t, tc.tag, ws[0].Tag, tc.name)
		require.Equal(t, tc.author, publicAuthor(ws[0].Author), tc.name)
	}
}

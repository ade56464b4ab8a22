package follower_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/kv"
)

// restore replaces the device's table with one that has these entries.
func (s *script) restore(entries ...kv.Entry) {
	s.reach(s.cores["a"])
	s.begin(2)
	s.finish(s.compare(entries)...)
}

func TestEntriesThatAreSetAsideAreStored(t *testing.T) {
	want := newDevice(t, entry("k", "new"))
	want.restore(entry("k", "old"))
	for _, d := range []*disk{want.disk, sampleDisk(t, "testdata/copy-1-aside.golden", want.disk)} {
		s := startDevice(t, d, want.now, "a")
		require.Equal(t, "k=old", s.scan(kv.Query{}))
		require.Len(t, s.snapshot.Aside(), 1)
		require.Equal(t, "new", string(s.snapshot.Aside()[0].Value))
	}
}

func TestEntriesOfADroppedTableAreSetAside(t *testing.T) {
	s := newDevice(t, entry("k", "v"), entry("read only", "v"))
	s.send(feed.Section{Kind: feed.Absent, Table: "t"})
	s.answer()
	require.Len(t, s.snapshot.Aside(), 1)
}

func TestNewLoginDoesNotDeleteLostEntries(t *testing.T) {
	d := &disk{records: map[string]string{}, hidden: newDevice(t, entry("k", "v")).disk}
	d.hidden.records["at\x00k0000000000000000"] = `{"table":"t","key_base64":"aw==","lost":true}`
	s := startDevice(t, d, time.Hour, "a")
	s.reach(ofCluster(1, firstFrame("a", "abc", 0)))
	s.begin(1)
	require.ErrorContains(t, s.snapshot.Refusal(), "--lost")
	require.NotNil(t, d.hidden)
}

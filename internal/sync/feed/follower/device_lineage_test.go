package follower_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
)

func withLineage(l feed.Lineage) feed.Frame {
	first := firstFrame("a", "abc", 0)
	first.Cluster.Lineage = l
	return first
}

func announced(kind feed.Kind, o kv.TableOptions) feed.Section {
	return feed.Section{Kind: kind, Table: "t", ID: 1, Token: "token", Options: o, Access: feed.Access{Read: access.Keys{All: true}, AllowsOfflineWrites: true}}
}

func TestOnlyARestoredOrAcceptedClusterReplacesTheCopyOfATableOnDisk(t *testing.T) {
	type ids = []uint64
	own, other := feed.Lineage{Origins: ids{1}, Ancestors: ids{5}, RestoredAt: 10, AcceptedAt: 10}, ids{3}
	created, restored := announced(feed.Begin, kv.TableOptions{}), announced(feed.Begin, kv.TableOptions{AcceptOldWrites: true})
	restored.Access.IsRestored = true
	acceptsOld, readOnly := announced(feed.Begin, restored.Options), created
	readOnly.Access.AllowsOfflineWrites = false
	restoredReadOnly := readOnly
	restoredReadOnly.Access.IsRestored = true
	partly := feed.Lineage{Origins: other, Ancestors: ids{1}}
	absent := feed.Section{Kind: feed.Absent, Table: "t"}
	for name, c := range map[string]struct {
		core                feed.Lineage
		section             feed.Section
		isInMemory, isEmpty bool
		isKept              bool
	}{
		"a new cluster has created the table":       {core: feed.Lineage{Origins: other}, section: created, isKept: true},
		"a new cluster accepts old writes":          {core: feed.Lineage{Origins: other}, section: restored, isKept: true},
		"a new cluster gives the user no right":     {core: feed.Lineage{Origins: other}, section: feed.Section{Kind: feed.Forbidden, Table: "t"}, isKept: true},
		"another cluster's backup was restored":     {core: feed.Lineage{Origins: other, Ancestors: ids{7}, RestoredAt: 20}, section: restored, isKept: true},
		"only another table was restored":           {core: feed.Lineage{Origins: other, Ancestors: ids{1}}, section: created, isKept: true},
		"the table is yet to be restored":           {core: feed.Lineage{Origins: other, Ancestors: ids{1}}, section: absent, isKept: true},
		"a table that is only read was created":     {core: partly, section: readOnly, isKept: true},
		"it was created to accept old writes":       {core: partly, section: acceptsOld, isKept: true},
		"it was created as a local table":           {core: partly, section: announced(feed.Local, kv.TableOptions{}), isKept: true},
		"it was created as a sharded table":         {core: partly, section: announced(feed.Forwarded, kv.TableOptions{}), isKept: true},
		"the right to it is yet to be granted":      {core: partly, section: feed.Section{Kind: feed.Forbidden, Table: "t"}, isKept: true},
		"a cluster that was accepted earlier":       {core: feed.Lineage{Origins: other, AcceptedAt: 5}, section: restored, isKept: true},
		"the cluster that the own one has replaced": {core: feed.Lineage{Origins: ids{5}, Ancestors: ids{feed.UnknownOrigin}}, section: restored, isKept: true},

		"the own cluster has created the table again": {core: own, section: created},
		"the table was restored":                      {core: feed.Lineage{Origins: other, Ancestors: ids{1}}, section: restored},
		"a table that is only read was restored":      {core: partly, section: restoredReadOnly},
		"a whole backup without it was restored":      {core: feed.Lineage{Origins: other, Ancestors: ids{1}, RestoredAt: 20}, section: absent},
		"a backup of 0.1.0 was restored":              {core: feed.Lineage{Origins: other, Ancestors: ids{feed.UnknownOrigin}}, section: restored},
		"a node of 0.1.0 has restored a backup":       {core: feed.Lineage{Origins: other, RestoredAt: 20}, section: restored},
		"the cluster was accepted":                    {core: feed.Lineage{Origins: other, AcceptedAt: 20}, section: created},
		"it was accepted without the table":           {core: feed.Lineage{Origins: other, AcceptedAt: 20}, section: absent},
		"the table was in memory":                     {core: feed.Lineage{Origins: other}, section: created, isInMemory: true},
		"the copy has no keys":                        {core: feed.Lineage{Origins: other}, section: created, isEmpty: true},
	} {
		t.Run(name, func(t *testing.T) {
			options, entries := kv.TableOptions{Storage: kv.OnDisk}, []kv.Entry{entry("k", "v")}
			if c.isInMemory {
				options.Storage = ""
			}
			if c.isEmpty {
				entries = nil
			}
			s := startDevice(t, newDisk(), 0, "a")
			s.reach(withLineage(own))
			s.receive(feed.Frame{Answered: s.sync.Request.ID, Sections: []feed.Section{announced(feed.Begin, options)}})
			s.finish(s.compare(entries)...)

			for _, isNewLogin := range []bool{false, true} {
				d := s.disk.image()
				if isNewLogin {
					d = &disk{records: map[string]string{}, hidden: d}
				}
				s := startDevice(t, d, time.Hour, "a")
				s.reach(withLineage(c.core))
				s.receive(feed.Frame{Answered: s.sync.Request.ID, Sections: []feed.Section{c.section}})
				status := s.snapshot.Status(s.now)
				require.Equal(t, c.isKept, s.snapshot.Core.Addr == "", "it pushes only to a core that it follows")
				require.Equal(t, c.isKept, status.ReadReplica.NeedsOperator)
				require.Equal(t, c.isKept && isNewLogin, d.hidden != nil)
				if c.isKept {
					require.Contains(t, status.ReadReplica.Problem, "kvnode cluster accept")
				}
				if c.isKept && !isNewLogin {
					require.Equal(t, "k=v", s.scan(kv.Query{}))
				}
			}
		})
	}
}

func TestNewLoginDoesNotMoveADeviceToAClusterOfAnotherName(t *testing.T) {
	d := &disk{records: map[string]string{}, hidden: newDevice(t, entry("k", "v")).disk}
	s, first := startDevice(t, d, time.Hour, "a"), ofCluster(1, firstFrame("a", "abc", 0))
	first.Cluster.Name = "staging"
	s.reach(first)
	s.begin(1)
	require.ErrorContains(t, s.snapshot.Refusal(), `the cluster "staging"`)
	require.NotNil(t, d.hidden)
}

func TestTableThatWasCopiedFromAPartlyRestoredClusterDoesNotKeepADeviceFromIt(t *testing.T) {
	onDisk := kv.TableOptions{Storage: kv.OnDisk}
	restored, added := announced(feed.Begin, onDisk), announced(feed.Begin, onDisk)
	restored.Access.IsRestored, added.Table = true, "t2"
	s := newDevice(t, entry("k", "v"))
	for range 2 { // the catch-up of t never ends
		s = startDevice(t, s.disk, time.Hour, "a")
		s.reach(withLineage(feed.Lineage{Origins: []uint64{2}, Ancestors: []uint64{1}}))
		s.receive(feed.Frame{Answered: s.sync.Request.ID, Sections: []feed.Section{restored, added}})
		require.NoError(t, s.snapshot.Refusal())
		s.send(feed.Section{Kind: feed.FullCopy, Table: "t2"}, feed.Section{Kind: feed.CatchUp, Table: "t2", Entries: []kv.Entry{entry("k", "v")}},
			feed.Section{Kind: feed.Synced, Table: "t2"})
		s.answer()
		require.Len(t, s.snapshot.Copies(), 2)
	}
}

func TestScanCanLeaveOutTheUndeliveredWrites(t *testing.T) {
	s, export := newDevice(t, entry("k1", "copied"), entry("k2", "copied")), kv.Query{WithoutPending: true}
	s.show(pending(entry("k1", "edited")), pending(kv.Entry{Key: "k2", Deleted: true}), pending(entry("k3", "created")))
	require.Equal(t, "k1=edited* k3=created*", s.scan(kv.Query{}))
	require.Equal(t, "k1=copied k2=copied", s.scan(export))

	s.show(delivered(kv.Entry{Key: "k2", Deleted: true}), delivered(entry("k3", "created")))
	require.Equal(t, "k1=copied k3=created", s.scan(export), "the device never sends those again")
}

func TestScanWithoutPendingHasADeliveredWriteThatAnotherFollows(t *testing.T) {
	s, export := newDevice(t, entry("k", "copied")), kv.Query{WithoutPending: true}
	first, second := delivered(entry("k", "first")), pending(entry("k", "second"))
	second.Earlier = &first
	s.show(second)
	require.Equal(t, "k=second*", s.scan(kv.Query{}))
	require.Equal(t, "k=first", s.scan(export))

	s.receive(feed.Frame{Sections: []feed.Section{live(entry("k", "merged"))}, Answered: s.sync.Request.ID, Confirmed: []bool{true}})
	require.Equal(t, "k=merged", s.scan(export), "the copy has the write")
	s.show(second) // the queue has yet to drop the first
	require.Equal(t, "k=merged", s.scan(export))
	require.Equal(t, "k=second*", s.scan(kv.Query{}))
}

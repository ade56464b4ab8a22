package torture

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/ledger"
	"github.com/kvnode/kvnode/kv"
)

// snapshotOf returns a snapshot of one key.
func snapshotOf(p ledger.Place, s keyView) snapshot {
	return snapshot{digest: "d", keys: map[ledger.Place]keyView{p: s}}
}

func TestAnyDifferenceBetweenNodesIsFound(t *testing.T) {
	t.Parallel()
	same := keyView{ids: []string{"a", "b"}, state: kv.Resolved, value: "a\nb"}
	place := ledger.Place{Table: handlerTable, Key: keyOf(1)}
	require.NoError(t, compare([]snapshot{snapshotOf(place, same), snapshotOf(place, same)}))
	for says, other := range map[string]snapshot{
		"for judged/k1 n0 has [a b], n1 [a]":              snapshotOf(place, keyView{ids: []string{"a"}, state: kv.Resolved, value: "a\nb"}),
		`n0 shows resolved "a\nb", n1 kept "a\nb"`:        snapshotOf(place, keyView{ids: same.ids, state: kv.Kept, value: same.value}),
		`n0 shows resolved "a\nb", n1 resolved "b"`:       snapshotOf(place, keyView{ids: same.ids, state: kv.Resolved, value: "b"}),
		"n0 has 1 keys, n1 2":                             {digest: "d", keys: map[ledger.Place]keyView{place: same, {Table: handlerTable, Key: "other"}: same}},
		"for judged/k1 n0 has [a b], n1 []":               {digest: "d", keys: map[ledger.Place]keyView{}},
		"show the same data but have different mutations": {digest: "e", keys: map[ledger.Place]keyView{place: same}},
	} {
		err := compare([]snapshot{snapshotOf(place, same), other})
		require.ErrorIs(t, err, errDiverged)
		require.ErrorContains(t, err, says)
	}
}

func TestViewThatIsWrongEverywhereIsFound(t *testing.T) {
	t.Parallel()
	wrong := keyView{ids: []string{"a", "b"}, state: kv.Resolved, value: "b"}
	p := snapshotOf(ledger.Place{Table: handlerTable, Key: keyOf(1)}, wrong)
	require.ErrorContains(t, compare([]snapshot{p, p}), "not the union")
	p = snapshotOf(ledger.Place{Table: latestTable, Key: keyOf(1)}, wrong)
	require.NoError(t, compare([]snapshot{p, p}), "another table has no handler")
	long := keyView{ids: []string{"a", "b"}, state: kv.Resolved, value: valueOf("a", true) + "\nb"}
	require.True(t, isUnion(long))
	p = snapshotOf(ledger.Place{Table: handlerTable, Key: keyOf(1)}, keyView{ids: wrong.ids, state: kv.Unavailable})
	require.ErrorContains(t, compare([]snapshot{p, p}), "cannot run")
}

func TestNodeIsConnectedWhenItAndAllPeersAreReady(t *testing.T) {
	t.Parallel()
	r := &run{cluster: &cluster{nodes: make([]*node, 2)}}
	both := []kv.Member{{Name: "a", Connected: true, Ready: true}, {Name: "b", Connected: true, Ready: true}}
	require.NoError(t, r.checkConnected(kv.Status{Ready: true, Members: both}))
	require.ErrorIs(t, r.checkConnected(kv.Status{Members: both}), errDiverged)
	require.ErrorIs(t, r.checkConnected(kv.Status{Ready: true, Members: both[:1]}), errDiverged)
	both[1].Ready = false
	require.ErrorContains(t, r.checkConnected(kv.Status{Ready: true, Members: both}), "b (connected true, ready false)")
}

func TestWatchThatMissesAChangeIsFound(t *testing.T) {
	t.Parallel()
	key, other := ledger.Place{Table: plainTable, Key: "k1"}, ledger.Place{Table: plainTable, Key: "k2"}
	w := &watcher{table: plainTable}
	require.False(t, w.rebase(map[ledger.Place][]string{key: {"a"}}), "it does not watch yet")
	w.begin()
	w.take(kv.Entry{Key: "k1", Siblings: []kv.Version{{Value: []byte("b")}, {Value: []byte("a")}}})
	_, differs := w.differs(map[ledger.Place][]string{key: {"a", "b"}, other: {"x"}})
	require.False(t, differs, "it may have begun after the other key was written")
	missed, differs := w.differs(map[ledger.Place][]string{key: {"c"}})
	require.True(t, differs)
	require.Equal(t, "k1", missed)

	now := map[ledger.Place][]string{key: {"a", "b"}, other: {"x"}, {Table: handlerTable, Key: "k3"}: {"y"}}
	require.False(t, w.rebase(now), "it began after the checkpoint before")
	require.True(t, w.rebase(now))
	missed, differs = w.differs(map[ledger.Place][]string{key: {"a", "b"}, other: {"z"}})
	require.True(t, differs)
	require.Equal(t, "k2", missed)
	missed, differs = w.differs(map[ledger.Place][]string{key: {"a", "b"}, other: {"x"}, {Table: plainTable, Key: "k4"}: {"new"}})
	require.True(t, differs)
	require.Equal(t, "k4", missed)
	w.take(kv.Entry{Key: "k2"})
	_, differs = w.differs(map[ledger.Place][]string{key: {"a", "b"}})
	require.False(t, differs, "k2 is deleted")

	w.forget()
	_, differs = w.differs(map[ledger.Place][]string{key: {"c"}})
	require.False(t, differs, "the watch broke")
}

func TestSecondRestartForOneConflictIsOneTooManyWhenAllStayedConnected(t *testing.T) {
	t.Parallel()
	l := restartLedger{by: map[string][]string{}, limits: map[string]int{}}
	conflict := kv.Conflict{ID: "x", Key: poisonKey, SHA256: "s", Restarted: "n0"}
	require.Equal(t, 1, l.add(conflict, true, 5))
	require.Equal(t, 0, l.add(conflict, true, 5), "another node tells the same")
	require.Empty(t, l.tooMany())
	conflict.Restarted = "n1"
	require.Equal(t, 0, l.add(conflict, true, 5))
	require.Len(t, l.tooMany(), 1)

	l = restartLedger{by: map[string][]string{}, limits: map[string]int{}}
	require.Equal(t, 1, l.add(conflict, false, 5))
	conflict.Restarted = "n0"
	require.Equal(t, 0, l.add(conflict, false, 5))
	require.Empty(t, l.tooMany(), "each island may have one")
}

func TestLogOfANodeIsKeptAndAnAlarmInItIsAViolation(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "n0.log")
	log, err := os.Create(path)
	require.NoError(t, err)
	n, l := &node{name: "n0", log: log}, ledger.New(nodeNames(2)...)
	text := `node n0 of cluster c: HTTP on 127.0.0.1:1, routes on 127.0.0.1:2, known to others as 127.0.0.1:3
level=INFO msg="member down" node=n0 peer=n1 incarnation=x
level=ERROR msg=alarm node=n0 error="a crash has cut off the last commits: log 1 ends within a commit"
`
	for line := range strings.Lines(text) {
		n.scanLogLine(strings.TrimSuffix(line, "\n"), l)
	}
	require.Equal(t, []string{"n1"}, n.takeDowns())
	require.Empty(t, n.takeDowns())
	require.Empty(t, l.Violations())
	n.scanLogLine("level=ERROR msg=alarm node=n0", l)
	require.Len(t, l.Violations(), 1)
	require.Contains(t, l.Violations()[0], "node n0 says")
	require.NoError(t, log.Close())
	kept, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, text+"level=ERROR msg=alarm node=n0\n", string(kept))
}

func TestOptionsThatDoNotFitAreRefused(t *testing.T) {
	t.Parallel()
	for _, o := range []Options{{Nodes: 1}, {Nodes: 10}, {Duration: -1}, {Episodes: -1}, {Clients: -1}, {Replicas: -1}, {Faults: []Fault{Power}}} {
		_, err := Run(t.Context(), o)
		require.ErrorIs(t, err, ErrOptions)
	}
}

func TestProgramThatIsNotANodeIsAnErrorNotAViolation(t *testing.T) {
	t.Parallel()
	report, err := Run(t.Context(), Options{Program: "true", Logs: t.TempDir(), Nodes: 2})
	require.ErrorIs(t, err, ErrCluster)
	require.Empty(t, report.Violations)
	_, err = Run(t.Context(), Options{Program: "/nosuch", Logs: t.TempDir(), Nodes: 2})
	require.ErrorIs(t, err, os.ErrNotExist)
}

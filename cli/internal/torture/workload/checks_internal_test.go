package workload

import (
	"context"
	"strconv"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/strong/check"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// requireErrorText requires an error that contains words, or no error if words is empty.
func requireErrorText(t *testing.T, words string, err error) {
	t.Helper()
	if words == "" {
		require.NoError(t, err)
	} else {
		require.ErrorContains(t, err, words)
	}
}

func TestValueMayBeReadUnlessItsWriteWasRefused(t *testing.T) {
	t.Parallel()
	const refused = "not linearizable"
	for err, is := range map[error]struct{ seen, missed string }{
		nil:                      {missed: refused},
		kv.ErrOutcomeUnknown:     {},
		rest.ErrUnreachable:      {},
		context.DeadlineExceeded: {},
		kv.ErrNoQuorum:           {seen: refused},
		kv.ErrLocked:             {seen: refused},
		syscall.ECONNREFUSED:     {seen: refused},
		kv.ErrConflict:           {seen: refused, missed: refused}, // its condition held
	} {
		for value, words := range map[string]string{"1": is.seen, "": is.missed} {
			rs := newRegisters(new(recorder), 1)
			r := rs.all[0]
			write, _ := r.plan(1, 0)
			r.note(write, 2, err)
			r.accesses = append(r.accesses, check.Access{Began: 3, Ended: 4, Value: value})
			requireErrorText(t, words, rs.check())
		}
	}
}

func TestDeletesOfUnknownOutcomeAreBounded(t *testing.T) {
	t.Parallel()
	for err, want := range map[error]int{nil: 20, kv.ErrOutcomeUnknown: maxPendingDeletes} {
		r, deletes := new(register), 0
		for range 20 {
			a, _ := r.plan(1, 0.55)
			if r.note(a, 2, err); a.Value == "" {
				deletes++
			}
		}
		require.Equal(t, want, deletes)
	}
}

func entry(key string, version uint64, value string) kv.Entry {
	return kv.Entry{Key: key, Context: strconv.FormatUint(version, 10), Value: []byte(value)}
}

func TestReadWithAnotherSumOrAStrangeValueIsRefused(t *testing.T) {
	t.Parallel()
	for words, entries := range map[string][]kv.Entry{
		"":             {entry("a", 1, "0 -5"), entry("b", 1, "0 5"), {Key: "c", Deleted: true}},
		"add up to -5": {entry("a", 1, "0 -5")},
		"nobody wrote": {entry("a", 1, "x")},
		"version of a": {{Key: "a", Value: []byte("0 0")}},
	} {
		b := &bank{recorder: new(recorder)}
		b.checkSum(b.note(1, b.accountNames(), entries))
		requireErrorText(t, words, b.Broken())
	}
}

func TestTxnLogRefusesWhatNoOrderOfTransactionsExplains(t *testing.T) {
	t.Parallel()
	old, closed, moved := account{key: "a", version: 1}, account{key: "a", version: 2, author: 1}, account{key: "a", version: 3, author: 2}
	commits := func(b *txnLog, id int) { b.end(id, 6, 3) }
	isLost := func(b *txnLog, id int) { b.abandon(id, true) }
	isRefused := func(b *txnLog, id int) { b.abandon(id, false) }
	for name, is := range map[string]struct {
		transfer func(*txnLog, int)
		read     account
		watched  []account
		since    uint64
		want     string
	}{
		"in order":                {commits, moved, []account{moved}, 2, ""},
		"unknown and applied":     {isLost, moved, []account{moved}, 2, ""},
		"unknown and not applied": {isLost, closed, nil, 2, ""},
		"compacted":               {commits, moved, nil, 3, ""},
		"stale read":              {commits, closed, []account{moved}, 2, "cycle"},
		"read of an old round":    {commits, old, []account{moved}, 2, "earlier round"},
		"account gone":            {commits, account{key: "a"}, []account{moved}, 2, "earlier round"},
		"refused and read":        {isRefused, moved, nil, 2, "did not commit"},
		"refused and watched":     {isRefused, closed, []account{moved}, 2, "did not commit"},
		"change missed":           {commits, moved, nil, 2, "not told of version 3"},
		"unknown change missed":   {isLost, moved, nil, 2, "not told of version 3"},
		"change made up":          {commits, moved, []account{moved, {key: "b", version: 3, author: 2}}, 2, "never written"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := new(txnLog)
			b.end(b.begin(1, nil, []account{old}), 2, 1)
			b.end(b.begin(3, []account{old}, []account{old}), 4, 2)
			b.forget()
			require.Len(t, b.runs, 1)
			is.transfer(b, b.begin(5, []account{closed}, []account{closed}))
			b.end(b.begin(7, []account{is.read}, nil), 8, 0)
			requireErrorText(t, is.want, b.check(is.watched, is.since))
		})
	}
}

func TestEachTicketIsCountedOnce(t *testing.T) {
	t.Parallel()
	for _, is := range []struct {
		numbers, totals []int64
		want            string
	}{
		{[]int64{4, 3}, []int64{4, 4}, ""},
		{[]int64{3, 3}, []int64{4}, "with 3 where 4 was due"},
		{[]int64{3, 5}, []int64{5}, "with 5 where 4 was due"},
		{[]int64{3, 4}, []int64{4, 5}, "made the counter 5"},
	} {
		ts := &tickets{numbers: []int64{1, 2}, totals: []int64{2}}
		ts.forget()
		ts.numbers, ts.totals = append(ts.numbers, is.numbers...), append(ts.totals, is.totals...)
		requireErrorText(t, is.want, ts.check())
	}
}

func TestRepeatedWriteGetsItsFirstAnswer(t *testing.T) {
	t.Parallel()
	ts := &tickets{recorder: new(recorder), numbers: []int64{0}}
	ts.note(0, 7)
	ts.note(0, 7)
	require.NoError(t, ts.Broken())
	ts.note(0, 8)
	require.ErrorContains(t, ts.Broken(), "with 7 and with 8")
}

// watching returns a watcher that began at version 4, and has seen version 5.
func watching(t *testing.T) *watcher {
	t.Helper()
	w := &watcher{recorder: new(recorder)}
	for _, c := range []kv.Change{
		{Mark: kv.Restarted},
		{Entry: entry("a", 4, "4 0")},
		{Entry: entry("b", 2, "2 0")},
		{Mark: kv.Synced},
		{Entry: entry("b", 5, "5 0")},
	} {
		c.Token = "t"
		w.take(c)
	}
	require.NoError(t, w.Broken())
	require.Equal(t, []account{{key: "b", version: 5, author: 5}}, w.changes)
	return w
}

func TestWatcherRefusesAChangeTwiceAlsoInTheNextRound(t *testing.T) {
	t.Parallel()
	for _, between := range []func(*watcher){func(*watcher) {}, (*watcher).forget} {
		w := watching(t)
		between(w)
		w.take(kv.Change{Entry: entry("b", 5, "5 0")})
		require.ErrorContains(t, w.Broken(), "sees version 5")
	}
}

func TestWatchRestartsOnlyAfterItWasCompacted(t *testing.T) {
	t.Parallel()
	for ended, words := range map[error]string{kv.ErrCompacted: "", rest.ErrUnreachable: "restarted midway"} {
		w := watching(t)
		require.ErrorIs(t, w.end(ended), ended)
		w.take(kv.Change{Mark: kv.Restarted})
		requireErrorText(t, words, w.Broken())
	}
}

func TestResumedWatchMayRestartOnlyWithItsFirstLine(t *testing.T) {
	t.Parallel()
	for first, words := range map[kv.WatchMark]string{kv.Restarted: "", kv.Synced: "restarted midway"} {
		w := watching(t)
		w.isResuming = true
		w.take(kv.Change{Mark: first, Token: "next"})
		w.take(kv.Change{Mark: kv.Restarted})
		requireErrorText(t, words, w.Broken())
	}
}

func TestWatcherHasATransactionWithItsLastKey(t *testing.T) {
	t.Parallel()
	w := watching(t)
	require.True(t, w.has(4))
	require.False(t, w.has(5))
	w.take(kv.Change{Entry: entry("l", 5, "5 0"), Token: "t"})
	require.True(t, w.has(5))
	require.False(t, w.has(6))
}

func TestWatcherOfAShardedTableChecksOnlyTheAccounts(t *testing.T) {
	t.Parallel()
	w := &watcher{recorder: &recorder{isSharded: true}}
	w.take(kv.Change{Entry: entry(counterKey, 9, "1")})
	w.take(kv.Change{Mark: kv.Synced, Token: "1"})
	w.take(kv.Change{Entry: entry("bank/a", 5, "5 0"), Token: "2"})
	w.take(kv.Change{Entry: entry(counterKey, 10, "2"), Token: "3"})
	require.NoError(t, w.Broken())
	require.Equal(t, "3", w.token)
	w.take(kv.Change{Entry: entry("bank/a", 5, "5 0")})
	require.ErrorContains(t, w.Broken(), "sees version 5")
}

func TestScanOfAShardedTableIsRefusedIfItsAccountsAreTorn(t *testing.T) {
	t.Parallel()
	b := &bank{recorder: &recorder{isSharded: true}}
	entries := []kv.Entry{entry(counterKey, 9, "1"), entry("bank/a", 5, "5 3"), entry("bank/b", 5, "5 -3")}
	b.checkSum(b.accountsIn(b.accountNames(), entries))
	require.NoError(t, b.Broken())
	b.checkSum(b.accountsIn(b.accountNames(), entries[:2]))
	require.Error(t, b.Broken())
}

func TestShardIsAtRiskWithoutThreeConnectedVoters(t *testing.T) {
	t.Parallel()
	voter := kv.ShardCopy{Votes: true, Connected: true}
	require.False(t, isAtRisk(kv.Shard{Copies: []kv.ShardCopy{voter, voter, voter}}))
	for _, copies := range [][]kv.ShardCopy{{voter, voter}, {voter, voter, {Votes: true}}, {voter, voter, {Connected: true}}} {
		require.True(t, isAtRisk(kv.Shard{Copies: copies}), "%+v", copies)
	}
}

func TestOnlyANodeThatLostItsDiskMayLackTheTables(t *testing.T) {
	t.Parallel()
	for _, is := range []struct {
		err       error
		losesDisk bool
		want      string
	}{
		{kv.ErrNoQuorum, false, ""},
		{kv.ErrNoTable, true, ""},
		{kv.ErrNoTable, false, "forgotten"},
		{kv.ErrBadTxn, true, "valid request"},
		{kv.ErrBadToken, true, "forgotten"},
	} {
		d := &recorder{mayLackTables: is.losesDisk}
		d.expect(is.err)
		requireErrorText(t, is.want, d.Broken())
	}
}

func TestRoundInWhichSomethingSucceedsTooSeldomProvesNothing(t *testing.T) {
	t.Parallel()
	w := New(Config{Nodes: 3, Node: func(int) *rest.Client { return nil }})
	w.Begin(t.Context(), false)()
	all := w.Lacks()
	require.Contains(t, all, countTransfers)
	for _, what := range all {
		for range minSuccesses {
			require.Contains(t, w.Lacks(), what)
			w.count(what)
		}
	}
	require.Empty(t, w.Lacks())
	w.Begin(t.Context(), false)()
	require.Equal(t, all, w.Lacks(), "earlier rounds do not count")
}

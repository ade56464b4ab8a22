package sim

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
)

func ledgerOfOneKey() *shardLedger {
	l := newShardLedger(newWorld(1, nil))
	l.addKeys("k")
	return l
}

func (l *shardLedger) acknowledge(minTTL time.Duration) *shardAccess {
	a := l.begin(minTTL, "k")
	l.end(a, nil, nil)
	return a
}

func (a *shardAccess) entry(ttl time.Duration) kv.Entry {
	return kv.Entry{Value: []byte(a.Value), Context: a.Value, TTL: ttl}
}

func TestRecoveryExcusesOldOptionsOnlyForWritesInFlight(t *testing.T) {
	t.Parallel()
	l := ledgerOfOneKey()
	finished, repeated, unknown := l.acknowledge(2*time.Hour), l.acknowledge(2*time.Hour), l.begin(2*time.Hour, "k")
	repeated.numInFlight++
	(&shardHistory{ledger: l}).forgetOptions()
	later := l.acknowledge(2 * time.Hour)
	for a, isExcused := range map[*shardAccess]bool{finished: false, repeated: true, unknown: true, later: false} {
		l.w.err = nil
		l.see("k", a.entry(time.Hour))
		require.Equal(t, isExcused, l.w.err == nil, "%+v", a)
	}
}

func TestRecoveryExcusesOneRollbackInARecoveredRange(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		// reads are indexes of the two writes from before the loss.
		reads                           []int
		recoveredFrom                   string
		isRepeated, isOverwritten, isOK bool
	}{
		"one rollback":             {reads: []int{0, 0}, isOK: true},
		"a lost write is repeated": {reads: []int{0, 1}, isRepeated: true, isOK: true},
		"a lost write returns":     {reads: []int{0, 1}},
		"a late rollback":          {reads: []int{1, 0}},
		"a second rollback":        {reads: []int{0, 1, 0}, isRepeated: true},
		"a later write is lost":    {reads: []int{1}, isOverwritten: true},
		"another range":            {reads: []int{0}, recoveredFrom: "x"},
	} {
		l := ledgerOfOneKey()
		writes := []*shardAccess{l.acknowledge(0), l.acknowledge(0)}
		l.lostAt, l.recovered = l.w.nextSeq(), []kv.RecoveredRange{{From: c.recoveredFrom, Node: "a"}}
		if c.isRepeated {
			writes[1].repeatedUntil = l.w.nextSeq()
		}
		if c.isOverwritten {
			l.acknowledge(0)
		}
		for _, i := range c.reads {
			l.read("k", l.w.nextSeq(), writes[i].entry(0))
		}
		require.Equal(t, c.isOK, l.check() == nil, name)
	}
}

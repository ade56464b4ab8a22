package shard

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/strong/store"
)

// stored returns the total size of the rows with a prefix.
func (r *rig) stored(tb testing.TB, prefix string) (bytes int) {
	tb.Helper()
	require.NoError(tb, r.disk.Scan(prefix, prefix+prefixEnd, store.Ascending, func(key string, row []byte) bool {
		bytes += len(key) + len(row)
		return true
	}))
	return bytes
}

// reopen restarts the replica from its disk.
func (r *rig) reopen(tb testing.TB) {
	tb.Helper()
	h := hostOn(r.disk)
	h.Address, h.Tuning = r.host.Address, r.host.Tuning
	all, err := Load(h)
	require.NoError(tb, err)
	require.Len(tb, all, 1)
	r.Replica = all[0]
}

func TestLogIsBoundedInBytesHoweverYoungItsEntriesAre(t *testing.T) {
	t.Parallel()
	r, value := newRig(t, 1, Rules{}), make([]byte, 4e6)
	for i := range 30 {
		require.Equal(t, Done, r.submit(Request{Writes: []Write{{Key: table.Key("k"), Value: value}}}).Verdict)
		if i%10 == 9 {
			r.reopen(t)
			r.settle()
		}
		r.pass(TickInterval)
		require.LessOrEqual(t, r.stored(t, logRows), 96<<20)
	}
	require.Greater(t, r.stored(t, logRows), 64<<20, "a member that lags a little needs no snapshot")
}

func TestFullLogFreesAQuarterUnlessTheChangeLogRefersToIt(t *testing.T) {
	t.Parallel()
	l := log{slots: make([]slot, 81), end: 81}
	for i := range l.slots {
		l.slots[i].offset = int64(i)
	}
	require.Zero(t, l.excess(81, 0))
	require.EqualValues(t, 81-60, l.excess(80, 59))
	require.EqualValues(t, 81-70, l.excess(80, 60))
}

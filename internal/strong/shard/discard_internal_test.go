package shard

import (
	"bytes"
	"fmt"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/strong/internal/codec"
	"github.com/kvnode/kvnode/internal/strong/store"
)

const largeValueBytes = maxFillBytes / 4

// largeValues estimates from their sizes how many large values the rows with a prefix contain.
func (r *rig) largeValues(t *testing.T, prefix string) (n int) {
	t.Helper()
	require.NoError(t, r.disk.Scan(prefix, prefix+prefixEnd, store.Ascending, func(_ string, row []byte) bool {
		n += len(row) / largeValueBytes
		return true
	}))
	return n
}

func (r *rig) passSeconds(n int) {
	for range n {
		r.pass(time.Second)
	}
}

func (r *rig) changesAfter(t *testing.T, after Version) (all []Entry) {
	t.Helper()
	view := r.View()
	defer view.Close()
	require.NoError(t, view.Changes(after, func(e Entry) bool {
		if len(e.Value) == 0 {
			e.Value = nil
		}
		all = append(all, e)
		return true
	}))
	return all
}

func TestDiscardRemovesTheValuesOfOneTableFromBothLogs(t *testing.T) {
	t.Parallel()
	const dropped = table + 1
	for name, c := range map[string]struct {
		ageSeconds int
		restarts   bool
	}{"values in Raft's log": {}, "values in the change log": {ageSeconds: 200}, "with a restart": {ageSeconds: 200, restarts: true}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, 1, Rules{})
			r.state.keys.To = dropped.Span().To
			r.state.saveMetadata()
			r.pass(TickInterval)
			var want []Entry
			for i := range 10 {
				small := Write{Key: table.Key(strconv.Itoa(i)), Value: []byte("v")}
				large := Write{Key: dropped.Key("k"), Value: bytes.Repeat([]byte{1}, largeValueBytes)}
				both, one := r.submit(Request{Writes: []Write{small, large}}).Version, r.submit(Request{Writes: []Write{small}}).Version
				want = append(want, Entry{Key: small.Key, Value: small.Value, Version: both},
					Entry{Key: large.Key, Version: both, Fate: Discarded}, Entry{Key: small.Key, Value: small.Value, Version: one})
			}
			r.passSeconds(c.ageSeconds)
			require.Equal(t, Done, r.submit(Request{Verb: Discard, Table: dropped}).Verdict)
			before := r.state.head
			if c.restarts {
				again, err := Load(r.host)
				require.NoError(t, err)
				r.Replica = again[0]
				r.settle()
			}

			r.passSeconds(14)
			require.Len(t, r.changesAfter(t, 0)[1].Value, largeValueBytes, "watchers have time for the last changes")
			r.passSeconds(46)
			require.Zero(t, r.largeValues(t, logRows)+r.largeValues(t, r.state.prefix))
			require.Equal(t, want, r.changesAfter(t, 0))
			require.Equal(t, before.changeBytes, r.state.changeBytes)
			require.Equal(t, before.hash, r.state.hash)
			require.Equal(t, Stale, r.submit(Request{Ranges: []Span{dropped.Span()}}).Verdict)
			require.NoError(t, r.state.loadDiscards())
			require.True(t, r.state.discards.isEmpty())
		})
	}
}

func TestEncodingOfADiscardIsStable(t *testing.T) {
	t.Parallel()
	sample, err := os.ReadFile("testdata/discard")
	require.NoError(t, err)
	want := Proposal{1, 2, 2, Request{Verb: Discard, Table: 21}}
	require.Equal(t, string(sample), fmt.Sprintf("%x\n", codec.Encode(want.code)))
}

func TestLargeLogIsKeptForTwoMinutesOnlyIfAMemberNeedsIt(t *testing.T) {
	t.Parallel()
	for hasAbsentMember, want := range map[bool]int{false: 0, true: 3} {
		r := newRig(t, 1, Rules{})
		if hasAbsentMember {
			r.submit(Request{Verb: Reseat, Seating: Seating{1, []Seat{{Address{"a", 1}, true}, {Address{"b", 2}, false}}, true}})
		}
		for range 3 {
			r.submit(Request{Writes: []Write{{Key: table.Key("k"), Value: make([]byte, largeValueBytes)}}})
		}
		r.passSeconds(60)
		require.Equal(t, want, r.largeValues(t, logRows))
	}
}

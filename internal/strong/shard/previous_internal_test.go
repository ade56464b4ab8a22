package shard

import (
	"bytes"
	"encoding/hex"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/strong/internal/codec"
)

func recording(name, value string, ttl time.Duration) Write {
	return Write{Key: table.Key(name), Value: []byte(value), RecordsPrevious: true, TTL: ttl}
}

func (r *rig) previousAfter(t *testing.T, after Version) (all []Previous) {
	t.Helper()
	for _, e := range r.changesAfter(t, after) {
		all = append(all, *e.Previous)
	}
	return all
}

func TestPageOmitsThePreviousValuesThatExceedItsBudget(t *testing.T) {
	t.Parallel()
	large := strings.Repeat("x", 400)
	for name, ttl := range map[string]time.Duration{"deletes of one entry": 0, "expiry": time.Second} {
		r := newRig(t, 1, Rules{ChangeLogBytes: 4000})
		var writes []Write
		for i, value := range []string{large, large, large, "small", ""} {
			writes = append(writes, recording(strconv.Itoa(i), value, ttl))
		}
		written, before := r.submit(Request{Writes: writes}).Version, r.state.changeBytes
		for i := 0; ttl == 0 && i < len(writes); i++ {
			r.Propose(&Proposal{1, uint64(i + 2), 1, Request{Writes: []Write{{Key: writes[i].Key, Delete: true, RecordsPrevious: true}}}})
		}
		r.pass(2 * time.Second)
		want := []Previous{{Value: []byte(large)}, {Value: []byte(large)}, {IsOmitted: true}, {Value: []byte("small")}, {}}
		require.Equal(t, want, r.previousAfter(t, written), name)
		require.Equal(t, 805+5*(changeOverhead+len(writes[0].Key)), r.state.changeBytes-before, name)
	}
}

func TestDeleteWithoutTheFlagRecordsNothing(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1, Rules{})
	written := r.submit(Request{Writes: []Write{recording("k", "v", 0)}}).Version
	r.submit(Request{Writes: []Write{{Key: table.Key("k"), Delete: true}}})
	require.Equal(t, []Entry{{Key: table.Key("k"), Version: written + 1, Fate: Deleted}}, r.changesAfter(t, written))
}

func TestDiscardRemovesPreviousValues(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1, Rules{})
	large := string(bytes.Repeat([]byte{1}, largeValueBytes))
	for _, ttl := range []time.Duration{0, time.Second} {
		r.submit(Request{Writes: []Write{recording("k", large, ttl)}})
	}
	r.passSeconds(2)
	require.Equal(t, 2, r.largeValues(t, r.state.prefix))
	r.submit(Request{Verb: Discard, Table: table})
	before := r.state.changeBytes
	r.passSeconds(60)
	require.Zero(t, r.largeValues(t, logRows)+r.largeValues(t, r.state.prefix))
	require.Equal(t, []Previous{{IsAbsent: true}, {IsOmitted: true}, {IsOmitted: true}}, r.previousAfter(t, 0))
	require.Equal(t, Expired, r.changesAfter(t, 0)[2].Fate, "certification reads it")
	require.Equal(t, before, r.state.changeBytes)
}

// The sample has a line each for a proposal, a data row and the changes of a page.
func TestEncodingOfPreviousValuesIsStable(t *testing.T) {
	t.Parallel()
	sample, err := os.ReadFile("testdata/previous")
	require.NoError(t, err)
	lines, k := strings.Fields(string(sample)), table.Key("k")
	require.Len(t, lines, 3)
	requireEncoding(t, lines[0], Proposal{1, 2, 2, Request{Writes: []Write{recording("k", "v", 0)}}}, (*Proposal).code)
	requireEncoding(t, lines[1], Entry{Value: []byte("v"), Version: 7, Ends: 9, RecordsPrevious: true}, (*Entry).code)
	requireEncoding(t, lines[2], []change{
		{Key: k, Version: 7, RecordsPrevious: true, Previous: &Previous{IsAbsent: true}},
		{Key: k, Version: 8, RecordsPrevious: true, Previous: &Previous{IsOmitted: true}},
		{Key: k, Version: 9, Fate: Expired, RecordsPrevious: true, Previous: &Previous{Value: []byte("v")}},
	}, func(all *[]change, c *codec.Coder) { codec.Rest(c, all, (*change).code) })
}

func requireEncoding[T any](t *testing.T, sample string, want T, code func(*T, *codec.Coder)) {
	t.Helper()
	encoded := codec.Encode(func(c *codec.Coder) { code(&want, c) })
	require.Equal(t, sample, hex.EncodeToString(encoded))
	var got T
	require.NoError(t, codec.Decode(encoded, func(c *codec.Coder) { code(&got, c) }))
	require.Equal(t, want, got)
}

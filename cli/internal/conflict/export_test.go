package conflict

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/format/fieldstamp"
	"github.com/kvnode/kvnode/internal/plugintools/fixture"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/plugins"
	"github.com/kvnode/kvnode/plugins/abi"
)

func TestExportedConflictOfANewKeySaysSo(t *testing.T) {
	of := func(f kv.Conflict) bool { return fixture.New("", inputOf(f)).New }
	require.True(t, of(kv.Conflict{Key: "k", New: true}))
	require.False(t, of(kv.Conflict{Key: "k"}))
}

func TestAnExportedCallHasItsFieldStamps(t *testing.T) {
	var stamps fieldstamp.Union
	stamps.AddEdit([]fieldstamp.Change{{Place: 1, Value: 2}}, 4, 3)
	in := callInput(kv.Conflict{}, kv.MergeCall{Stamps: []byte(stamps.List()), Edit: 2})
	require.Equal(t, []abi.Stamp{{Place: 1, Value: 2, Time: 4, Earliest: 3}}, in.Stamps)
	require.Equal(t, 1, in.Edit)
}

func TestExportKeepsVersionsThatDifferOnlyInTheirExpiry(t *testing.T) {
	in := inputOf(kv.Conflict{Versions: []kv.Version{{Value: []byte("a")}, {Value: []byte("a"), Expires: time.UnixMilli(1790000000123)}}})
	require.Len(t, in.Versions, 2)
	require.Zero(t, in.Versions[0].Expires)
	require.Equal(t, uint64(1790000000123), in.Versions[1].Expires)
}

func TestATrapIsExportedOrTheSummarySaysWhereItsCallsAre(t *testing.T) {
	var e fixtureExport
	f := kv.Conflict{ThreeWay: true, Open: true, Verdict: kv.VerdictTrap}
	e.add(f, false)
	f.Calls = []kv.MergeCall{{Versions: make([]kv.Version, 2), Verdict: kv.VerdictTrap}}
	e.add(f, false)
	require.Regexp(t, "^1 conflict written; 1 skipped, .*--addr of the merger", e.summary(""))
}

func TestAnExportedErrorDoesNotDependOnItsSourceLine(t *testing.T) {
	want, _ := wantOf(kv.Outcome{Verdict: "error", Reason: "closed (at noon) (at lib/hours.ts:12)"}, plugins.Verdict{})
	require.Equal(t, "closed (at noon)", want.Message)
}

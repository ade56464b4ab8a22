package replica_test

import (
	"encoding/hex"
	"slices"
	"testing"

	"github.com/cockroachdb/datadriven"
	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/replica"
)

type withoutExpiry struct{}

func (withoutExpiry) Among(siblings []replica.Version) []replica.Version {
	return slices.DeleteFunc(slices.Clone(siblings), func(v replica.Version) bool { return !v.Ends.IsNever() })
}

// openForgetting returns a replica in whose merges a value with an expiry time counts as expired.
func openForgetting(b byte) *replica.Replica {
	r := replica.New(actor(b), replica.Options{Contending: withoutExpiry{}})
	r.SetThreeWay(true)
	return r
}

func TestPlanLeavesOutTheEditsOfExpiredParents(t *testing.T) {
	for name, prepare := range map[string]func(t *testing.T, r *replica.Replica) *merge.Edit{
		"still stored": func(*testing.T, *replica.Replica) *merge.Edit { return nil },
		"removed": func(t *testing.T, r *replica.Replica) *merge.Edit {
			t.Helper()
			require.Len(t, r.Expire(instantOnDay(1003), 1), 1)
			return nil
		},
		"beside a sibling": func(t *testing.T, r *replica.Replica) *merge.Edit {
			t.Helper()
			other := openForgetting(2)
			putOnDay(t, other, "sibling", 1003)
			send(t, other, r)
			return &merge.Edit{Read: merge.ExactRead, IsMerged: true, Parents: []clock.Dot{dot(1, 1), dot(2, 1)}, Base: merge.Value{Bytes: []byte("sibling")}}
		},
	} {
		t.Run(name, func(t *testing.T) {
			r, late := openForgetting(1), openForgetting(3)
			write(t, r, replica.Write{Key: "k", Value: []byte("expired"), Now: clock.TimestampOf(onDay(1001)), Ends: instantOnDay(1002)})
			write(t, r, replica.Write{Key: "k", Value: []byte("again"), Edit: prepare(t, r), Now: clock.TimestampOf(onDay(1004)), Time: instantOnDay(1004)})
			putOnDay(t, late, "late", 1005)
			putOnDay(t, late, "first", 1006)
			pull(t, r, late, false)
			edits := plannedEdits(t, late)
			require.Equal(t, "first", edits[0])
			require.Contains(t, edits, "again")
			require.NotContains(t, edits, "expired")
		})
	}
}

func TestRecordWithExpiredParentsMatchesGoldenFile(t *testing.T) {
	datadriven.RunTest(t, "testdata/expired_record", func(t *testing.T, d *datadriven.TestData) string {
		t.Helper()
		delta := parseMessage(t, d.Input)
		delta.Objects[0].Records = []merge.Record{{
			Dot: dot(1, 3), Parents: []clock.Dot{dot(2, 1), dot(1, 2)}, Start: dot(1, 1), NumExpired: 1, HasExpiredInRun: true,
		}}
		b := delta.AppendBinary(nil)
		parsed, err := replica.ParseDelta(b)
		require.NoError(t, err)
		record := parsed.Objects[0].Records[0]
		require.Equal(t, uint16(1), record.NumExpired)
		require.True(t, record.HasExpiredInRun)
		return hex.Dump(b)
	})
}

type allContending struct{}

func (allContending) Among(siblings []replica.Version) []replica.Version { return siblings }

// A client reads two merged siblings, and they expire before it writes. Its base contains their edits, so a plan that
// left those out would apply the write's change to a value that lacks them.
func TestPlanKeepsTheEditsOfParentsThatExpireAfterTheRead(t *testing.T) {
	r, other, late := replica.New(actor(1), replica.Options{Contending: allContending{}}), openThreeWay(2), openThreeWay(3)
	r.SetThreeWay(true)
	for value, at := range map[string]*replica.Replica{"ours": r, "theirs": other} {
		write(t, at, replica.Write{Key: "k", Value: []byte(value), Now: clock.TimestampOf(onDay(1001)), Ends: instantOnDay(1002)})
	}
	send(t, other, r)
	edit := &merge.Edit{Read: merge.ExactRead, IsMerged: true, Parents: []clock.Dot{dot(1, 1), dot(2, 1)}, Base: merge.Value{Bytes: []byte("both")}}
	write(t, r, replica.Write{Key: "k", Value: []byte("edited"), Edit: edit, Now: clock.TimestampOf(onDay(1003)), Time: instantOnDay(1003)})
	putOnDay(t, late, "late", 1005)
	putOnDay(t, late, "first", 1006)
	pull(t, r, late, false)
	require.Equal(t, []string{"first", "ours", "theirs", "edited"}, plannedEdits(t, late))
}

// plannedEdits returns the values that the plan for the key "k" merges, in its order.
func plannedEdits(t *testing.T, r *replica.Replica) (edits []string) {
	t.Helper()
	plan, err := r.PlanMerge("k", replica.Canonical(r.Get("k")))
	require.NoError(t, err)
	for _, edit := range plan.Edits() {
		edits = append(edits, string(edit.Value.Bytes))
	}
	return edits
}

package sim

import (
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
)

// TestOracleOfEditsDetectsInjectedBugs breaks one rule at a time. Some history must soon detect it.
func TestOracleOfEditsDetectsInjectedBugs(t *testing.T) {
	rules := map[string]struct {
		bug  bug
		says string
	}{
		"each edit is merged against its own base":  {bug{siblings: true}, `reads k\d .* and it (lacks|contains|has the field)`},
		"a repeated write has the same ID":          {bug{dropsID: true}, `contains edit k\d#\d+( 2 times|, which is deleted)|at the end`},
		"a handler decides by what it is told only": {bug{biased: true}, "merges the siblings"},
	}
	for rule, r := range rules {
		t.Run(rule, func(t *testing.T) {
			t.Parallel()
			var err error
			says := regexp.MustCompile(r.says)
			for seed := uint64(1); seed < 50 && (err == nil || !says.MatchString(err.Error())); seed++ { // a bug has other symptoms too
				h := newHistory(Options{Seed: seed, Edits: true, Faults: Loss | Delay | Cut})
				h.bug = r.bug
				err = h.play()
			}
			require.Regexp(t, says, err)
		})
	}
}

func TestEditMayCountTwiceOnlyWithinTheStatedLimits(t *testing.T) {
	x := &editors{w: newWorld(Options{Seed: 1}), forgotten: []string{"n0"}}
	k := &editedKey{exceptions: forgottenMember}
	e := &edit{key: k, written: []byte{}, attempts: []*trackedDot{{at: holder{name: "n0"}}, {at: holder{name: "n1"}}}}
	isAllowed := func(times int8, c presence) bool {
		return x.problemWith(e, contribution{times: times}, []presence{c}, true) == ""
	}
	require.False(t, isAllowed(2, present), "a forgotten member is no excuse")
	e.numCopies = 2
	require.True(t, isAllowed(2, present), "two clones have delivered it")
	require.False(t, isAllowed(3, present))

	e.attempts = e.attempts[:1]
	require.False(t, isAllowed(2, present), "it was not repeated")
	require.False(t, isAllowed(1, absent))
	e.isOvertaken = true
	require.True(t, isAllowed(1, absent))
	require.False(t, isAllowed(0, present))
	require.False(t, isAllowed(2, present), "nobody has merged the key by hand")
	k.exceptions |= mergedByHand
	require.True(t, isAllowed(2, present))
	e.isOvertaken = false
	require.False(t, isAllowed(2, present))

	e.contestedBy, k.mayExpire = []*edit{{expires: true}}, true
	require.True(t, isAllowed(0, present))
	require.True(t, isAllowed(2, present))
	require.False(t, isAllowed(3, present))
}

func TestDeletedEditMayRemainOnlyAsACopyThatCountsSeparately(t *testing.T) {
	x := &editors{w: newWorld(Options{Seed: 1})}
	e := &edit{key: &editedKey{}, written: []byte{}, attempts: []*trackedDot{{}, {}}}
	e.removedBy = []*edit{{index: 1}}
	isAllowed := func(times int8, c presence) bool {
		return x.problemWith(e, contribution{times: times}, []presence{c, present}, true) == ""
	}
	require.False(t, isAllowed(1, present), "the attempts are duplicates")
	e.numCopies = 2
	require.True(t, isAllowed(1, present))
	require.False(t, isAllowed(2, present), "the delete has removed nothing")
	require.False(t, isAllowed(1, absent))
}

func TestRemovedFieldMayReturnOnlyWithACopyThatItsRemovalHadNotSeen(t *testing.T) {
	x := &editors{w: newWorld(Options{Seed: 1})}
	e := &edit{key: &editedKey{}, written: []byte{}, attempts: []*trackedDot{{}, {}}}
	removal := func(index int, times int8) *edit {
		return &edit{index: index, value: document{contributions: []contribution{{times: times, hasField: true}}}.encode()}
	}
	e.addsField, e.fieldRemovedBy = true, []*edit{removal(1, 1), removal(2, 2)}
	isAllowed := func(times int8, coverage ...presence) bool {
		return x.problemWith(e, contribution{times: times, hasField: true}, coverage, true) == ""
	}
	require.False(t, isAllowed(1, present, present, absent), "the attempts are duplicates")
	require.False(t, isAllowed(2, present, present, absent), "the attempts are duplicates")
	e.numCopies = 2
	require.True(t, isAllowed(2, present, present, absent))
	require.False(t, isAllowed(2, present, present, present), "the second removal has seen both attempts")
	require.False(t, isAllowed(2, absent, absent, absent))
}

func TestOnlyWhatHasConcernedAKeyExcusesItsFailure(t *testing.T) {
	x := &editors{w: newWorld(Options{Seed: 1}), exceptions: forgottenMember | standaloneNode | unknownMember}
	k := &editedKey{dots: []*trackedDot{{isLost: true, isKept: true}}}
	require.Zero(t, x.excusesOf(k))
	k.dots[0].isKept = false
	require.Equal(t, lostWrite, x.excusesOf(k))
}

func TestOracleOfEditsDetectsARemovedFieldAfterAMemberIsForgotten(t *testing.T) {
	t.Parallel()
	var err error
	for seed := uint64(75); seed < 275 && err == nil; seed += 10 {
		h := newHistory(Options{Seed: seed, Edits: true, LongSplits: true})
		h.bug.keepsField = true
		err = h.play()
	}
	require.ErrorContains(t, err, "has the field of")
}

func TestDeletedEditMayReturnOnlyIfItsTombstoneWentWithoutAForgottenMember(t *testing.T) {
	k := &editedKey{name: deletedKey}
	x := &editors{w: newWorld(Options{Seed: 1}), keys: []*editedKey{k}, forgotten: []string{"n2"}}
	e := &edit{key: k, written: []byte{}, attempts: []*trackedDot{{at: holder{name: "n0"}}}, removedBy: []*edit{{index: 1}}}
	k.edits = []*edit{e}
	isAllowed := func(times int8) bool {
		return x.problemWith(e, contribution{times: times}, []presence{present, present}, true) == ""
	}
	x.onReap(deletedKey, func(string) bool { return true })
	require.False(t, isAllowed(1), "the member had returned")
	x.onReap(keptKey, func(string) bool { return false })
	require.False(t, isAllowed(1), "that was another key")
	x.onReap(deletedKey, func(string) bool { return false })
	require.True(t, isAllowed(1))
	require.False(t, isAllowed(2))
}

func TestContestedEditMustAgreeWithItsDecision(t *testing.T) {
	x, k := &editors{}, &editedKey{name: deletedKey}
	put, deletion := &edit{index: 1, written: []byte{}}, &edit{index: 2}
	e := &edit{key: k, contestedBy: []*edit{deletion}, decision: decision{by: put, times: 1}}
	covered := []presence{present, present, present}
	require.NotEmpty(t, e.problemWithDecided(contribution{}, covered, true))
	require.Empty(t, e.problemWithDecided(contribution{}, []presence{present, absent, present}, true), "the node lacks the decision")
	require.False(t, e.isUncheckedIn([]presence{present, absent, absent}), "the node lacks the delete")

	require.True(t, x.keepsDecision(e, deletion, false))
	require.Empty(t, e.problemWithDecided(contribution{}, covered, false))
	require.NotEmpty(t, e.problemWithDecided(contribution{}, covered, true), "every value that can win against the delete has the edit")
	require.False(t, x.keepsDecision(e, &edit{written: []byte{}}, true))
}

// Few of the usual histories have the option History, and nodes that never miss one of its entries.
func TestOldFormsReviveTheLastValue(t *testing.T) {
	t.Parallel()
	for seed := range testsize.Pick[uint64](48, 120) { // about one history in 17 can tell the last value from an old one
		h := newHistory(Options{Seed: seed, Edits: true, Discs: true, Faults: Loss | Delay, Nodes: 2, Length: 10 * time.Second})
		h.editors.editProfile = editProfile{
			numClients: 2, numPeople: 3, think: 20 * time.Millisecond, pause: 300 * time.Millisecond, deletes: 0.25, operates: time.Second,
			table: kv.TableOptions{Handler: editTable, Storage: h.storage(), Deletes: kv.VisibleDeletes},
		}.withDocumentOptions(h.world)
		require.NoError(t, h.play())
		require.Positive(t, h.counts[countEditOfLastValue])
	}
}

func TestJSONMergeCountsEachEditOfADocument(t *testing.T) {
	base := document{count: 10, contributions: []contribution{{1, true}, {1, false}}}
	older := document{count: 11, prices: [numPrices]int{3, 3}, contributions: []contribution{0: {1, false}, 2: {1, false}}}
	newer := document{count: 12, prices: [numPrices]int{10}, contributions: []contribution{0: {1, true}, 2: {1, false}, 9: {1, true}}, padding: 3}
	versions := []replica.Version{{Value: older.encode(), Stamp: 1}, {Value: newer.encode(), Stamp: 2}}
	verdict, err := mergeCall{key: keptKey, versions: versions, base: replica.Version{Value: base.encode()}}.runJSONMerge()
	require.NoError(t, err)
	contributions := []contribution{0: {1, false}, 1: {-1, false}, 2: {2, false}, 9: {1, true}}
	require.Equal(t, document{count: 13, prices: [numPrices]int{10, 3}, contributions: contributions, padding: 3}, decodeDocument(verdict.Value))
}

func TestDocumentsMergeByTheChangeToTheirBase(t *testing.T) {
	with, without := contribution{times: 1, hasField: true}, contribution{times: 1}
	base := document{count: 10, contributions: []contribution{with, with}}
	x := document{count: 11, contributions: []contribution{without, with, with}}
	y := document{count: 12, contributions: []contribution{with, with, {}, with}, padding: 3}

	merged, hasEdits := x.merge(y, base)
	require.True(t, hasEdits)
	require.Equal(t, int64(13), merged.count)
	require.Equal(t, []contribution{without, with, with, with}, merged.contributions)
	require.Equal(t, merged, decodeDocument(merged.encode()))

	swapped, _ := y.merge(x, base)
	require.Equal(t, merged.contributions, swapped.contributions)

	again, _ := merged.merge(y, base)
	require.Equal(t, int8(2), again.contributions[3].times, "an edit that is applied twice shows")

	_, hasEdits = document{}.merge(document{}, base)
	require.False(t, hasEdits, "two deletes remove no more than one")
}

package formcheck_test

import (
	"encoding/json"
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/cli/internal/torture/internal/formcheck"
	"github.com/kvnode/kvnode/kv"
)

// firstEdit returns the seed for an edit of the initial board whose result matches a pattern.
func firstEdit(t *testing.T, pattern string) uint64 {
	t.Helper()
	for seed := range uint64(1000) {
		value, err := formcheck.NewBoards([]string{"k"}).Edit("k", formcheck.InitialBoard, formcheck.Author{}, rand.New(rand.NewPCG(seed, 0)))
		require.NoError(t, err)
		if regexp.MustCompile(pattern).MatchString(value) {
			return seed
		}
	}
	t.Fatalf("no edit gives %s", pattern)
	return 0
}

// twoEdits lets Anna edit the initial board, and Ben a second later. It returns his value.
func twoEdits(t *testing.T, ofAnna, ofBen string) (b *formcheck.Boards, value string) {
	t.Helper()
	b = formcheck.NewBoards([]string{"k"})
	for i, e := range []struct{ person, pattern string }{{"anna", ofAnna}, {"ben", ofBen}} {
		by := formcheck.Author{Person: e.person, Time: time.Unix(int64(10+i), 0)}
		var err error
		value, err = b.Edit("k", formcheck.InitialBoard, by, rand.New(rand.NewPCG(firstEdit(t, e.pattern), 0)))
		require.NoError(t, err)
	}
	return b, value
}

const (
	datesA   = `"id":"a","due":"v`
	votesA   = `"id":"a","due":"","votes":1`
	removesA = `^{"doing":\[\],"done":\[{"id":"b"[^{]*"todo":\[{"id":"c"[^{]*$`
)

func TestALossMustBeToldOnceToItsAuthorAtItsCard(t *testing.T) {
	b, value := twoEdits(t, datesA, datesA)
	right := kv.OverlapReport{
		Key: "k", Place: json.RawMessage(`["doing",{"id":"a"},"due"]`), Outcome: kv.OverlapLost,
		Loser: kv.OverlapSide{Time: time.Unix(10, 0), Value: json.RawMessage(`"v1"`)},
	}
	otherCard := right
	otherCard.Place = json.RawMessage(`["done",{"id":"b"},"due"]`)
	require.Contains(t, strings.Join(b.Tell("anna", otherCard), ""), "has not made that change")
	require.Contains(t, strings.Join(b.Tell("ben", right), ""), "has not made that change")
	require.Contains(t, strings.Join(b.Check("k", value), ""), "is not told")
	require.Empty(t, b.Tell("anna", right))
	require.Empty(t, b.Check("k", value))
	require.Contains(t, strings.Join(b.Tell("anna", right), ""), "the second time")
}

func TestARemovedCardMustNotReturn(t *testing.T) {
	b, value := twoEdits(t, votesA, removesA)
	require.Contains(t, strings.Join(b.Check("k", formcheck.InitialBoard), ""), "has returned")
	require.Contains(t, strings.Join(b.Check("k", value), ""), "is not told")
	require.Empty(t, b.Tell("anna", kv.OverlapReport{
		Key: "k", Place: json.RawMessage(`["doing",{"id":"a"}]`), Outcome: kv.OverlapLost,
		Loser: kv.OverlapSide{Time: time.Unix(10, 0)}, Winner: kv.OverlapSide{Removed: true},
	}))
	require.Empty(t, b.Check("k", value))
}

func TestACardMustHaveAllItsVotes(t *testing.T) {
	b, value := twoEdits(t, votesA, votesA)
	require.Contains(t, strings.Join(b.Check("k", value), ""), "should have 11")
	require.Empty(t, b.Check("k", strings.Replace(value, `"votes":2`, `"votes":3`, 1)))
	require.Contains(t, strings.Join(b.Check("k", strings.Replace(value, `{"id":"a","due":"","votes":2}`, "", 1)), ""), "it is missing")
}

const movesCToDone = `"done":\[{"id":"c".*"todo":\[\]`

func TestAMoveThatIsTakenBackNeedsNoReportOnlyIfItWasOffline(t *testing.T) {
	for _, isOffline := range []bool{true, false} {
		anna := formcheck.Author{Person: "anna", IsOffline: isOffline}
		for seed := uint64(0); ; seed++ {
			b := formcheck.NewBoards([]string{"k"})
			edit := func(shown string, by formcheck.Author, seed uint64) string {
				value, err := b.Edit("k", shown, by, rand.New(rand.NewPCG(seed, 0)))
				require.NoError(t, err)
				return value
			}
			if moved := edit(formcheck.InitialBoard, anna, firstEdit(t, movesCToDone)); edit(moved, anna, seed) != formcheck.InitialBoard {
				continue
			}
			// Somebody removes it in a form that has it in another lane, and so has not shown her move.
			ofBen := edit(strings.NewReplacer("doing", "todo", "todo", "doing").Replace(formcheck.InitialBoard), formcheck.Author{}, firstEdit(t, removesA))
			require.Equal(t, !isOffline, strings.Contains(strings.Join(b.Check("k", ofBen), ""), "is not told"))
			break
		}
	}
}

func TestAMoveNeedsNoReportOnlyIfAnEarlierRemovalHasSeenTheCardWhereItEndsUp(t *testing.T) {
	const (
		movesCToDoing = `"doing":\[{"id":"c".*"todo":\[\]`
		removesDone   = `^{"doing":\[{"id":"a"[^{]*"done":\[\],"todo":\[{"id":"c"[^{]*$`
	)
	withCInDone := strings.NewReplacer("done", "todo", "todo", "done").Replace(formcheck.InitialBoard)
	for name, c := range map[string]struct {
		moves       []string
		needsReport bool
	}{
		"to the lane that was seen":       {[]string{movesCToDone}, false},
		"to another lane":                 {[]string{movesCToDoing}, true},
		"and another person moves it too": {[]string{movesCToDone, movesCToDone}, false},
		"but another person's move wins":  {[]string{movesCToDone, movesCToDoing}, true},
	} {
		b := formcheck.NewBoards([]string{"k"})
		edit := func(shown, person, pattern string) string {
			value, err := b.Edit("k", shown, formcheck.Author{Person: person}, rand.New(rand.NewPCG(firstEdit(t, pattern), 0)))
			require.NoError(t, err)
			return value
		}
		removed := edit(withCInDone, "ben", removesDone)
		edit(formcheck.InitialBoard, "anna", c.moves[0])
		for _, move := range c.moves[1:] {
			edit(formcheck.InitialBoard, "", move)
		}
		require.Equal(t, c.needsReport, strings.Contains(strings.Join(b.Check("k", removed), ""), "is not told"), name)
	}
}

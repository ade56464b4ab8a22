package systemtest_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// saleAndAddition makes a key that has had a bulk undo. Ben then sells one of 100, Eve adds one, and Anna edits /t.
func (d *sharedDocs) saleAndAddition(name string) (key, sale, editOfT string) {
	key = d.create(name, `{"n":100,"t":0}`)
	d.putAll(d.eve, key, `{"n":100,"t":1}`)
	d.undoUser(d.anna, "eve", key)
	d.putAll(d.ben, key, `{"n":99,"t":0}`)
	d.putAll(d.eve, key, `{"n":100,"t":0}`)
	d.putAll(d.anna, key, `{"n":100,"t":2}`)
	edits := d.edits(key, false)
	return key, edits[2].ID, edits[0].ID
}

func TestRedoKeepsAnUnrelatedSum(t *testing.T) {
	t.Parallel()
	d, ctx := openSharedDocs(t, ""), t.Context()
	key, sale, editOfT := d.saleAndAddition("k")
	undo := must(d.anna.Undo(ctx, "photos", key, editOfT)).ID
	must(d.anna.Undo(ctx, "photos", key, sale))
	must(d.anna.Undo(ctx, "photos", key, undo))
	d.requireValue(key, `{"n":101,"t":2}`)
}

func TestBulkUndoKeepsAnUnrelatedSum(t *testing.T) {
	t.Parallel()
	d := openSharedDocs(t, "")
	key, sale, editOfT := d.saleAndAddition("k")
	must(d.eve.Undo(t.Context(), "photos", key, sale))
	d.undoAll(kv.UndoQuery{Key: key, Group: editOfT})
	d.requireValue(key, `{"n":101,"t":0}`)
}

// splitDocs has a second client of Anna's, at a node that can be cut off.
type splitDocs struct {
	*sharedDocs

	cluster *spaceHistory
	cutOff  *rest.Client
}

func openSplitDocs(t *testing.T) splitDocs {
	t.Helper()
	h, options := startSpaceHistory(t, 1), historyOptions()
	options.Ack = kv.AckLocal
	must(h.nodes["a"].CreateTable(testContext(t), "photos", options))
	return splitDocs{h.shareDocs(h.nodes["a"], h.nodes["a"]), h, h.as("anna", h.nodes["c"])}
}

// duringSplit runs some requests at once, while node c is cut off with a complete history.
func (d splitDocs) duringSplit(requests ...func()) {
	d.cluster.heal()
	d.undoAllAs(d.cutOff, kv.UndoQuery{User: "app:nobody", Prefix: d.prefix, Since: d.since, Preview: true})
	d.cluster.links.Cut([]string{"c"}, []string{"a", "b"})
	runAtOnce(d.t, requests)
	d.cluster.heal()
}

// runAtOnce fails the test if a request panics, as must does.
func runAtOnce(t *testing.T, requests []func()) {
	t.Helper()
	var running sync.WaitGroup
	failures := make([]error, len(requests))
	for i, request := range requests {
		running.Go(func() {
			failures[i] = catch(func() error {
				request()
				return nil
			})
		})
	}
	running.Wait()
	require.NoError(t, errors.Join(failures...))
}

func (d splitDocs) awaitValue(key, want string) {
	d.t.Helper()
	defer func() {
		if d.t.Failed() {
			d.t.Logf("%s is %s after %+v", key, d.get(key).Value, d.edits(key, false))
		}
	}()
	for _, n := range d.cluster.nodes {
		await(d.t, func() bool { return string(must(n.Get(d.t.Context(), "photos", key)).Value) == want }, "%s must be %s", key, want)
	}
}

func TestUndosOfDifferentEditsAtTwoNodesAreNotCorrected(t *testing.T) {
	t.Parallel()
	d, ctx := openSplitDocs(t), t.Context()
	key, sale, editOfT := d.saleAndAddition("a")
	// The keys are checked in order, so the correction of this one shows that the first has had its turn.
	later := d.create("b", `{"n":100}`)
	d.putAll(d.ben, later, `{"n":99}`)
	sharedSale := d.edits(later, false)[0].ID
	d.duringSplit(func() {
		must(d.anna.Undo(ctx, "photos", key, sale))
		d.undoUser(d.anna, "ben", later)
	}, func() {
		must(d.cutOff.Undo(ctx, "photos", key, editOfT))
		must(d.cutOff.Undo(ctx, "photos", later, sharedSale))
	})
	d.awaitValue(later, `{"n":100}`)
	d.awaitValue(key, `{"n":101,"t":0}`)
}

// randomSum is a key whose sum Ben and Eve change by one at a time.
type randomSum struct {
	splitDocs

	key     string
	changes map[string]int
	// A listing names one undo for an edit, so it would hide a bulk undo behind a single one that has been redone. With
	// redoesSingles, bulk undos are therefore only of Eve's edits, and single ones only of Ben's.
	redoesSingles bool
}

// expected adds up the edits that are not listed as undone. An undo that has been undone does not count.
func (s randomSum) expected() int {
	undoneBy := map[string]string{}
	for _, e := range s.edits(s.key, false) {
		undoneBy[e.ID] = e.UndoneBy
	}
	sum := 100
	for id, change := range s.changes {
		isInEffect := true
		for undo := undoneBy[id]; undo != ""; undo = undoneBy[undo] {
			isInEffect = !isInEffect
		}
		if isInEffect {
			sum += change
		}
	}
	return sum
}

func (s randomSum) edit(random *rand.Rand) {
	change := oneOf(random, -1, 1)
	s.putAll(oneOf(random, s.ben, s.eve), s.key, fmt.Sprintf(`{"n":%d}`, s.expected()+change))
	s.changes[s.edits(s.key, false)[0].ID] = change
}

// randomUndo returns a single undo, a bulk undo or a redo, any of which may be refused.
func (s randomSum) randomUndo(random *rand.Rand, c *rest.Client) func() {
	candidates := slices.DeleteFunc(s.edits(s.key, false), func(e kv.Edit) bool {
		isSingleUndo := s.changes[e.Undoes] != 0
		return e.Kind != kv.EditChange || e.User == "" || e.UndoneBy != "" || isSingleUndo && !s.redoesSingles
	})
	e, isBulk := oneOf(random, candidates...), random.IntN(2) == 0
	if s.redoesSingles {
		isBulk = e.User == "app:eve"
	}
	return func() {
		ctx := testContext(s.t)
		if s.changes[e.ID] == 0 || !isBulk {
			if undone, err := c.Undo(ctx, "photos", s.key, e.ID); !errors.Is(err, kv.ErrConflict) {
				must(undone, err)
			}
			return
		}
		// If the preview lists the sum, the undo would take a later edit for a repair, which a listing does not show.
		q := kv.UndoQuery{Key: s.key, Group: e.ID, Preview: true}
		if preview := s.undoAllAs(c, q); len(preview) == 1 && len(preview[0].Overlaps) == 0 {
			q.Preview = false
			s.undoAllAs(c, q)
		}
	}
}

func TestSumsHaveTheEditsThatAreNotListedAsUndone(t *testing.T) {
	t.Parallel()
	d, random := openSplitDocs(t), rand.New(rand.NewPCG(1, 2))
	var sums []randomSum
	for i := range testsize.Pick(8, 60) {
		sums = append(sums, randomSum{d, d.create(strconv.Itoa(i), `{"n":100}`), map[string]int{}, i%4 == 3})
	}
	for range 3 {
		var undos []func()
		for _, s := range sums {
			s.edit(random)
			s.edit(random)
			undos = append(undos, s.randomUndo(random, d.anna), s.randomUndo(random, d.cutOff))
		}
		d.duringSplit(undos...)
		for _, s := range sums {
			d.awaitValue(s.key, fmt.Sprintf(`{"n":%d}`, s.expected()))
		}
	}
}

package history

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/features/content/source"
	"github.com/kvnode/kvnode/internal/model/erasure"
	"github.com/kvnode/kvnode/kv"
)

var rewrite = flag.Bool("rewrite", false, "write the sample of rows, if it does not exist")

// sortedDisk is a Disk in memory.
type sortedDisk struct {
	rows     []*Change
	numSyncs int
	numScans int
	numRead  int
	scanErr  error

	numLookups int
	lookupErr  error
}

func (d *sortedDisk) find(key []byte) int {
	at, _ := slices.BinarySearchFunc(d.rows, key, func(c *Change, key []byte) int { return bytes.Compare(c.Key, key) })
	return at
}

func (d *sortedDisk) Write(changes []Change) error {
	d.numSyncs++
	for _, c := range changes {
		if c.Until == nil {
			c.Until = successor(c.Key)
		}
		d.rows = slices.Delete(d.rows, d.find(c.Key), d.find(c.Until))
		if c.Value != nil {
			d.rows = slices.Insert(d.rows, d.find(c.Key), &c)
		}
	}
	return nil
}

func (d *sortedDisk) Scan(from, until []byte, yield func(key, value []byte) bool) error {
	d.numScans++
	for _, c := range d.rows[d.find(from):d.find(until)] {
		d.numRead++
		if !yield(c.Key, c.Value) {
			break
		}
	}
	return d.scanErr
}

func (d *sortedDisk) Lookups(use func(Lookup)) { use(d.lookUp) }

func (d *sortedDisk) lookUp(key []byte) ([]byte, error) {
	d.numLookups++
	if err := cmp.Or(d.scanErr, d.lookupErr); err != nil {
		return nil, err
	}
	at := d.find(key)
	if at == len(d.rows) || !bytes.Equal(d.rows[at].Key, key) {
		return nil, nil
	}
	d.numRead++
	return slices.Clone(d.rows[at].Value), nil
}

func (d *sortedDisk) contents() (all []byte) {
	for _, c := range d.rows {
		all = append(append(all, c.Key...), c.Value...)
	}
	return all
}

// world is some nodes with one table. The test decides which node gets which edit.
type world struct {
	*testing.T

	rng     *rand.Rand
	table   Table
	nodes   []*testNode
	values  map[string][]byte
	erased  map[string]int64
	quota   int64
	marks   []erasure.Named
	origins []uint64
}

// testNode implements Engine.
type testNode struct {
	sortedDisk

	w        *world
	name     string
	store    *Store
	service  *Service
	isDown   bool
	gaps     uint64
	errs     []error
	undoErr  error
	numUndos int
	done     chan struct{}
	isAhead  func(*Edit) bool
}

func newWorld(t *testing.T, numNodes int) *world {
	t.Helper()
	t.Parallel()
	return newSerialWorld(t, numNodes)
}

func newSerialWorld(t *testing.T, numNodes int) *world {
	t.Helper()
	w := &world{T: t, origins: []uint64{1}, rng: rand.New(rand.NewPCG(1, 2)), values: map[string][]byte{}, erased: map[string]int64{}}
	w.table = Table{
		ID: NewTableID("stock", 1, ""), Now: time.Unix(1_800_000_000, 0), Period: 30 * 24 * time.Hour, IsReplicated: true,
		IsErased: func(key string, creation int64, _ clock.Timestamp) bool { return creation < w.erased[key] },
	}
	for range numNodes {
		w.addNode()
	}
	return w
}

func (w *world) addNode() *testNode {
	n := &testNode{w: w, name: strconv.Itoa(len(w.nodes)), done: make(chan struct{})}
	n.restart()
	w.nodes = append(w.nodes, n)
	return n
}

// restart keeps only the node's disk.
func (n *testNode) restart() {
	w := n.w
	n.store = NewStore(nil, func(err error) { n.errs = append(n.errs, err) })
	n.store.SetDisk(n)
	n.service = NewService(Config{
		Name: n.name, Engine: n, Owner: func(_, key string) (string, int64) { return key[:strings.Index(key, "/")+1], w.quota },
		Call: func(ctx context.Context, id string, r []byte) ([]byte, error) {
			return w.nodes[id[0]-'0'].service.Serve(ctx, r)
		},
	})
	n.service.Start()
}

func (n *testNode) Store() *Store                                 { return n.store }
func (n *testNode) Ready() bool                                   { return true }
func (n *testNode) Tables() []*Table                              { return []*Table{&n.w.table} }
func (n *testNode) Table(context.Context, string) (*Table, error) { return &n.w.table, nil }
func (n *testNode) State(*Table) State {
	return State{Gaps: n.gaps, HasRoom: true, Erasures: uint64(len(n.w.marks))}
}

func (n *testNode) Undo(context.Context, *Table, *Undo) (int, error) {
	n.numUndos++
	return 1, n.undoErr
}

func (n *testNode) AwaitEdits(context.Context, *Table, string) error { return nil }

func (n *testNode) Erasures(_ *Table, since uint64) []erasure.Named { return n.w.marks[since:] }

func (n *testNode) ThreeWayTable(context.Context, string) (*Table, bool, error) {
	return &n.w.table, true, nil
}

func (n *testNode) Read(context.Context, *Table, string) Value { return Value{} }

func (n *testNode) Shape(context.Context, *Table, string) (Shape, error) { return Shape{}, nil }

func (n *testNode) Done() <-chan struct{} { return n.done }

func (n *testNode) Origins(*Table) []uint64 { return n.w.origins }

func (n *testNode) IsAhead(_ *Table, e *Edit) bool { return n.isAhead != nil && n.isAhead(e) }

func (n *testNode) MayBeRebasedElsewhere(*Table, *Edit) bool { return false }

func (n *testNode) Stamper(context.Context, *Table, *Edit) Stamper { return nil }

func (n *testNode) IsAbsent(_ context.Context, _ *Table, key string) bool {
	return n.w.values[key] == nil
}

func (n *testNode) Members() (all []source.Member) {
	for i, m := range n.w.nodes {
		all = append(all, source.Member{Name: strconv.Itoa(i), ID: strconv.Itoa(i), IsConnected: !m.isDown, IsReady: true})
	}
	return all
}

// edit returns Anna's next edit of a key, a second after the last. The empty value deletes it.
func (w *world) edit(key, value string) Edit {
	w.table.Now = w.table.Now.Add(time.Second)
	now, e := clock.TimestampOf(w.table.Now), Edit{Key: key, Base: w.values[key]}
	e.Details = Details{Actor: [16]byte{1}, Counter: 1000 + uint64(w.table.Now.Unix()%50000), User: "app:anna", Creation: w.erased[key], IsCurrent: true}
	e.Position = Position{Time: now, Accepted: now, ID: IDOfDot(e.Dot(), now)}
	if e.Base == nil {
		e.Kind = Created
	}
	if value == "" {
		e.Kind = Deleted
	} else {
		e.Value = []byte(value)
	}
	w.values[key] = e.Value
	return e
}

func (w *world) text(size int) string {
	b := make([]byte, size)
	for i := range b {
		b[i] = byte('a' + w.rng.IntN(26))
	}
	return string(b)
}

// typing returns edits that each replace a word of a document of 1 kB.
func (w *world) typing(key string, n int) (edits []Edit) {
	text := []byte(w.text(1000))
	for range n {
		copy(text[w.rng.IntN(990):], w.text(6))
		edits = append(edits, w.edit(key, fmt.Sprintf(`{"text":%q}`, text)))
	}
	return edits
}

func (n *testNode) commit(edits ...Edit) {
	require.NoError(n.w, n.store.Commit([]Edits{{&n.w.table, edits}}, n.Write))
}

func (n *testNode) maintain(maxBytes int64) {
	require.NoError(n.w, n.service.copyTable(n.w.Context(), &n.w.table))
	require.NoError(n.w, n.service.sweepOf(n.w.Context(), &n.w.table, maxBytes).run(n.w.Context()))
}

func (n *testNode) list(key string, q kv.HistoryQuery) (all []kv.Edit) {
	for {
		page, err := n.service.History(n.w.Context(), "", key, q)
		require.NoError(n.w, err)
		all = append(all, page.Edits...)
		if page.Next == "" {
			return all
		}
		q.After = page.Next
	}
}

func (n *testNode) requireHas(edits ...Edit) {
	n.w.Helper()
	for _, e := range edits {
		r, err := n.service.Revision(n.w.Context(), "", e.Key, e.ID.String())
		require.NoError(n.w, err)
		require.Equal(n.w, [2][]byte{e.Base, e.Value}, [2][]byte{r.Base, r.Value})
	}
}

func TestSmallEditTakesAbout400BytesAndNoFurtherSync(t *testing.T) {
	const numEdits = 300
	w := newWorld(t, 2)
	edits := w.typing("anna/lamp", numEdits)
	for _, e := range edits {
		w.nodes[0].commit(e)
		w.nodes[1].commit(e)
		w.nodes[0].maintain(minTableBytes)
	}
	n := w.nodes[0]
	t.Log("bytes per entry:", len(n.contents())/numEdits)
	require.LessOrEqual(t, len(n.contents())/numEdits, 403)
	require.InEpsilon(t, len(n.contents()), n.store.Info(w.table.ID).Bytes, 0.02)
	require.Equal(t, numEdits, n.numSyncs)
	n.requireHas(edits...)
}

func TestTypingNeitherPushesOutNorHidesYesterdaysVersion(t *testing.T) {
	w := newWorld(t, 1)
	n := w.nodes[0]
	n.store.keyBytes = 64 << 10
	yesterday := w.typing("page", 20)
	w.table.Now = w.table.Now.Add(24 * time.Hour)
	today := w.typing("page", 500)
	for some := range slices.Chunk(slices.Concat(yesterday, today), 7) {
		n.commit(some...)
		require.LessOrEqual(t, n.store.Info(w.table.ID).Bytes, n.store.keyBytes)
	}
	require.InEpsilon(t, len(n.contents()), n.store.Info(w.table.ID).Bytes, 0.02)
	n.requireHas(yesterday[0], yesterday[19], today[0], today[450], today[499])
	groups := n.list("page", kv.HistoryQuery{Group: true, Limit: 1})
	require.Len(t, groups, 3)
	require.Equal(t, yesterday[19].ID.String(), groups[1].ID)
	require.Equal(t, today[0].ID.String(), groups[0].Group.FirstID)
	require.Equal(t, groups[0].Group.FirstID, n.list("page", kv.HistoryQuery{After: groups[0].Group.After})[groups[0].Group.Count-2].ID)
}

func TestEditThatCannotFitLeavesTheValueThatItReplaces(t *testing.T) {
	w := newWorld(t, 1)
	w.nodes[0].store.keyBytes = 16 << 10
	created := w.edit("page", w.text(8<<10))
	w.nodes[0].commit(created, w.edit("page", w.text(8<<10)))
	w.nodes[0].requireHas(created)
}

func TestFullHistoryLosesTheOldestOfTheLargestPrefixAndItsTrashLast(t *testing.T) {
	w := newWorld(t, 1)
	n := w.nodes[0]
	kept := append(w.typing("bob/page", 5), w.edit("plan", "1"))
	n.commit(w.edit("anna/gone", w.text(1000)))
	kept = append(kept, w.edit("anna/gone", ""))
	n.commit(kept...)
	var flood []Edit
	for i := range 300 {
		flood = append(flood, w.edit(fmt.Sprint("anna/", 999-i), w.text(1000)))
	}
	n.commit(flood...)
	n.maintain(100_000)
	require.LessOrEqual(t, len(n.contents()), 100_000)
	n.requireHas(append(flood[260:], kept...)...)
	w.quota = 5000
	n.maintain(minTableBytes)
	require.LessOrEqual(t, len(n.contents()), 4*5000+4000)
	n.requireHas(append(flood[295:], kept...)...)

	w.table.Now, w.table.IsTimeUnchecked = w.table.Now.Add(w.table.Period+time.Second), true
	n.maintain(minTableBytes)
	n.requireHas(kept...)
	w.table.IsTimeUnchecked = false
	n.maintain(minTableBytes)
	require.Len(t, n.rows, 1, "only the totals are left")
}

func TestMembersWithGapsListEachEditOnceAndCopyTheRest(t *testing.T) {
	w := newWorld(t, 3)
	edits := w.typing("page", 60)
	for i := range 20 {
		edits = append(edits, w.edit(fmt.Sprintf("\xff%02d", i), "\xfe"), w.edit(fmt.Sprintf("\xff%02d", i), ""))
	}
	for _, i := range w.rng.Perm(len(edits)) {
		partial := edits[i]
		partial.LacksBase = partial.HasBase()
		w.nodes[w.rng.IntN(3)].commit(partial)
		w.nodes[w.rng.IntN(3)].commit(edits[i])
	}
	check := func(n *testNode) {
		listed := n.list("page", kv.HistoryQuery{Limit: 7})
		require.Len(t, listed, 60)
		for i, e := range listed {
			require.Equal(t, edits[59-i].ID.String(), e.ID)
		}
		n.requireHas(edits...)
		var page kv.TrashPage
		for i := range 5 {
			var err error
			page, err = n.service.Trash(t.Context(), "", kv.TrashQuery{Prefix: "\xff", Limit: 4, After: page.Next})
			require.NoError(t, err)
			require.Equal(t, fmt.Sprintf("\xff%02d", 4*i+3), page.Keys[3].Key)
		}
		require.Empty(t, page.Next)
	}
	check(w.nodes[0])
	w.nodes[1].maintain(minTableBytes)
	w.nodes[0].isDown, w.nodes[2].isDown = true, true
	check(w.nodes[1])
}

func TestErasedAndExpiredValuesLeaveTheDiskAndDoNotReturn(t *testing.T) {
	w := newWorld(t, 2)
	a, b, common := w.nodes[0], w.nodes[1], w.text(1000)
	old := []Edit{w.edit("erased", common+"secret"), w.edit("expired", common+"secret")}
	late := []Edit{w.edit("erased", ""), w.edit("expired", "secret")}
	a.commit(old...)
	b.commit(append(old, late...)...)
	expiry := w.edit("expired", "")
	expiry.Kind, w.erased["erased"] = Expired, 5
	again := []Edit{w.edit("erased", common), w.edit("expired", common)}
	a.commit(slices.Concat([]Edit{expiry}, again, late)...)
	for _, n := range []*testNode{b, a} {
		require.Len(t, append(n.list("erased", kv.HistoryQuery{}), n.list("expired", kv.HistoryQuery{})...), 2)
		n.maintain(minTableBytes)
		require.NotContains(t, string(n.contents()), "secret")
		n.requireHas(again...)
	}
}

func TestLastValueIsThatOfTheDeleteWhoseReadWasNewest(t *testing.T) {
	w := newWorld(t, 1)
	created, sale, office, form := w.edit("lamp", "100"), w.edit("lamp", "60"), w.edit("lamp", ""), w.edit("lamp", "")
	office.Parents, form.Parents, form.Base = []clock.Dot{sale.Dot()}, []clock.Dot{created.Dot()}, created.Value
	for unwritten := []Edit{created, sale, office, form, form}; len(unwritten) > 0; unwritten = unwritten[1:] {
		last, _ := w.nodes[0].store.LastValue(&w.table, "lamp", unwritten)
		require.Equal(t, "60", string(last))
		w.nodes[0].commit(unwritten[0])
	}
}

func TestUndoNeedsTheKeysHistory(t *testing.T) {
	w := newWorld(t, 2)
	a, b := w.nodes[0], w.nodes[1]
	edits := w.typing("page", 4)
	edits[3].ID, edits[3].IsUndo = edits[2].ID.OfUndo(), true
	a.commit(edits[:3]...)
	a.maintain(minTableBytes)
	b.commit(edits[3])
	a.gaps++
	undo := func(i int) error {
		_, err := a.service.Undo(t.Context(), "", "page", edits[i].ID.String())
		return err
	}
	b.isDown = true
	a.maintain(minTableBytes)
	require.ErrorIs(t, undo(2), kv.ErrNotReady)
	b.isDown = false
	require.ErrorContains(t, undo(2), "already undone")
	a.maintain(minTableBytes)
	b.isDown = true
	require.ErrorContains(t, undo(2), "already undone")
	require.NoError(t, undo(1))
}

func TestUndoIsRefusedIfItsRedoHasAnOverlap(t *testing.T) {
	t.Parallel()
	// The values are the votes of a card, or "-" without it. This handler adds up two cards that have no base.
	handler := func(current, edited, _ Value) (Value, []string, error) {
		if string(edited.Bytes) == "-" {
			return current, []string{"/card"}, nil
		}
		return Value{[]byte("11"), true}, nil, nil
	}
	_, err := Revert(&Edit{Base: []byte("5"), Value: []byte("-")}, Value{[]byte("6"), true}, handler)
	require.ErrorIs(t, err, kv.ErrConflict)
	require.ErrorContains(t, err, "/card")
}

func TestUnreadableHistoryFailsNoWriteAndADiscardedOneIsEmpty(t *testing.T) {
	w := newWorld(t, 1)
	n := w.nodes[0]
	n.commit(w.edit("lamp", "1"))
	n.scanErr = kv.ErrClosed
	n.commit(w.edit("lamp", "2"))
	require.Len(t, n.errs, 1)
	n.scanErr = nil
	require.EqualValues(t, 1, n.store.Info(w.table.ID).Edits)
	n.store.Discard()
	require.Empty(t, n.list("lamp", kv.HistoryQuery{}))
	n.commit()
	require.Empty(t, n.rows)
}

func TestPlaces(t *testing.T) {
	t.Parallel()
	for _, c := range [][3]string{
		{`{"a":1,"b":{"c/d":2,"e":3}}`, ` { "b": {"e": 3 , "c/d": 4}, "f": null } `, `["/a" "/b/c~1d" "/f"]`},
		{`{"a":[1,{"n":1}],"b":[1]}`, `{"a":[1,{"n":2}],"b":[0,1]}`, `["/a/1/n" "/b"]`},
		{`{"a":"é"}`, `{"a":"\u00e9"}`, `[]`},
		{`{}`, `[]`, `[""]`},
		{`{"a":`, `{}`, `[]`},
		{`{"a":{}}`, `{"a":{"` + strings.Repeat("b", 200) + `":1}}`, `["/a"]`},
	} {
		require.Equal(t, c[2], fmt.Sprintf("%q", placesOf([]byte(c[0]), []byte(c[1]))))
	}
}

func TestCreationEndsTheLastValue(t *testing.T) {
	w := newWorld(t, 2)
	created, deleted, again := w.edit("lamp", "1"), w.edit("lamp", ""), w.edit("lamp", "2")
	w.nodes[0].commit(created, deleted, again)
	w.nodes[1].commit(again, deleted, created)
	for _, n := range w.nodes {
		last, _ := n.store.LastValue(&w.table, "lamp", nil)
		found := last != nil
		require.False(t, found)
	}
}

func TestEditIsNotUndoneAgainAfterItsUndoWasEvicted(t *testing.T) {
	w := newWorld(t, 2)
	a, edits := w.nodes[0], w.typing("page", 3)
	edits[2].ID, edits[2].IsUndo = edits[1].ID.OfUndo(), true
	w.nodes[1].commit(edits[:2]...)
	a.store.keyBytes = 8 << 10
	a.commit(edits...)
	for range 10 {
		w.table.Now = w.table.Now.Add(time.Hour)
		a.commit(w.edit("page", w.text(1000)))
	}
	_, err := a.service.Undo(t.Context(), "", "page", edits[1].ID.String())
	require.ErrorIs(t, err, kv.ErrConflict)
}

func TestGapIsFilledOnlyByAllMembersThatWereConnected(t *testing.T) {
	w := newWorld(t, 3)
	a, c := w.nodes[0], w.nodes[2]
	a.maintain(minTableBytes)
	a.gaps++
	for _, c.isDown = range []bool{true, true, false} {
		a.maintain(minTableBytes)
		require.Equal(t, !c.isDown, a.service.isComplete(&w.table))
	}
}

func TestPageOfTheTrashEndsAfterManyRevivedKeys(t *testing.T) {
	w := newWorld(t, 1)
	var deletes []Edit
	for i := range 2100 {
		key := fmt.Sprintf("%04d", i)
		w.values[key] = []byte("1")
		deletes = append(deletes, w.edit(key, ""))
		deletes[i].Read, w.values[key] = 1, []byte("2")
	}
	delete(w.values, "2099")
	w.nodes[0].commit(deletes...)
	page, err := w.nodes[0].service.Trash(t.Context(), "", kv.TrashQuery{})
	require.NoError(t, err)
	require.Empty(t, page.Keys)
	page, err = w.nodes[0].service.Trash(t.Context(), "", kv.TrashQuery{After: page.Next})
	require.NoError(t, err)
	require.Len(t, page.Keys, 1)
}

func TestOnlyANewUpdateOfYjsIsTakenForTyping(t *testing.T) {
	t.Parallel()
	for text, isUpdate := range map[string]bool{
		"AQHSiduHCwAEAQF0A29uZQA=": true, // an insertion
		"AAHSiduHCwEAAw==":         true, // a removal
		"done":                     false,
		"Annabell":                 false,
		"0123456789abcdef":         false,
	} {
		value := []byte(`{"body":{"00112233aabbccdd":"` + text + `"}}`)
		require.Equal(t, isUpdate, addsYjsUpdate([]byte(`{"body":{}}`), value), text)
		require.False(t, addsYjsUpdate(value, value), text)
	}
}

func (w *world) editOfBen(key, value string) Edit {
	e := w.edit(key, value)
	e.User = "app:ben"
	return e
}

func TestEachBoundDropsTheEditsOfTheHeaviestAuthor(t *testing.T) {
	t.Parallel()
	const bound = 64 << 10
	for _, of := range []string{"key", "prefix", "table"} {
		t.Run(of, func(t *testing.T) {
			w := newWorld(t, 1)
			n, tableBytes := w.nodes[0], int64(minTableBytes)
			switch of {
			case "key":
				n.store.keyBytes = bound
			case "prefix":
				w.quota = bound / quotaFactor
			case "table":
				tableBytes = bound
			}
			w.values["s/old"], w.values["s/gone"] = []byte("older than the history"), []byte("so is this")
			kept := append(w.typing("s/page", 10), w.editOfBen("s/old", "{}"), w.editOfBen("s/gone", ""))
			n.commit(kept...)
			for i := range 60 {
				own := fmt.Sprint("s/", i)
				n.commit(w.editOfBen("s/page", w.text(4000)), w.editOfBen("s/old", w.text(4000)), w.editOfBen(own, w.text(4000)), w.editOfBen(own, ""))
			}
			n.maintain(tableBytes)
			require.Less(t, len(n.list("s/page", kv.HistoryQuery{})), 30)
			n.requireHas(kept...)
		})
	}
}

func TestErasureDoesNotReadTheHistoriesOfStrangers(t *testing.T) {
	w := newWorld(t, 1)
	n := w.nodes[0]
	var edits []Edit
	for i := range 3000 {
		edits = append(edits, w.edit(fmt.Sprintf("a%d/%d", i%3, i), "1"))
	}
	edits = append(edits, w.edit("b1/secret", "1"), w.edit("b2/secret", "1"), w.edit("b3/secret", "1"), w.edit("b3/secret", ""))
	edits[len(edits)-1].Kind = Expired
	n.commit(edits...)
	last := map[TableID]lastSweep{}
	require.NoError(t, n.service.sweepAll(t.Context(), last))
	for key, name := range map[string]erasure.Name{
		"b1/secret": erasure.OfKey("b1/secret"), "b2/secret": erasure.OfPrefix("b2/"), "b3/secret": erasure.OfKey("b3/secret"),
	} {
		require.True(t, bytes.Contains(n.contents(), []byte(key)), key)
		w.erased[key] = w.table.Now.UnixMilli() + 1
		w.marks = append(w.marks, erasure.Named{Name: name})
		n.numRead = 0
		require.NoError(t, n.service.sweepAll(t.Context(), last))
		require.False(t, bytes.Contains(n.contents(), []byte(key)), key)
		require.Less(t, n.numRead, 120, key)
	}
	require.EqualValues(t, 3000, n.store.Info(w.table.ID).Edits)
}

func TestBulkUndoDiscardsNoEditThatWasEvictedAlsoAfterARestore(t *testing.T) {
	w := newWorld(t, 2)
	a, b, since := w.nodes[0], w.nodes[1], w.table.Now
	a.store.keyBytes = 16 << 10
	a.commit(w.edit("page", "1"), w.editOfBen("page", "2"))
	a.commit(w.typing("page", 100)...)
	restore := Import{Store: b.store, Table: &w.table}
	backup := Export{Store: a.store, Table: &w.table, Until: a.store.LastNumber(w.table.ID), LatestErasure: func(string) int64 { return 0 }, Write: restore.Add}
	require.NoError(t, backup.Run(t.Context()))
	require.NoError(t, restore.Flush())
	for _, n := range w.nodes {
		_, err := newReplay(t.Context(), n.store.newBatch().open(&w.table, "page"), kv.UndoQuery{User: "app:ben", Since: since}, ID{}).decide(Shown{}, nil)
		require.ErrorContains(t, err, isIncomplete)
	}
}

func TestSampleOfRowsOpens(t *testing.T) {
	const path = "testdata/rows.json"
	w := newWorld(t, 2)
	writer, n := w.nodes[0], w.nodes[1]
	created, shortens := w.edit("page", "1"), w.editOfBen("page", w.text(1000))
	shortens.Expires, shortens.ShortensLife = w.table.Now.Add(time.Hour).UnixMilli(), true
	if _, err := os.Stat(path); err != nil && *rewrite {
		writer.store.keyBytes = 1500
		writer.commit(created, shortens, w.edit("lamp", "1"))
		edit, undo := w.editOfBen("lamp", "2"), w.edit("lamp", "1")
		undo.ID, undo.IsUndo = span{author: authorHash(&edit.Head), from: tickOf(edit.Accepted), to: tickOf(edit.Accepted)}.id("lamp"), true
		writer.commit(edit, undo)
		rows, err := json.Marshal(writer.rows)
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(path, append(rows, '\n'), 0o644))
	}
	rows, err := os.ReadFile(path)
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal(rows, &n.rows))
	writer.isDown = true
	lamp := n.list("lamp", kv.HistoryQuery{})
	require.Equal(t, lamp[0].ID, lamp[1].UndoneBy)
	require.True(t, n.store.newBatch().open(&w.table, "lamp").items()[1].IsCurrent)
	require.Equal(t, "app:ben", (*n.store.newBatch().open(&w.table, "page").Losses)[0].User)

	// Ben's edit has been evicted, and Anna's save has kept his expiry time.
	saved, expiry := w.edit("page", "2"), w.edit("page", "")
	saved.Expires = shortens.Expires
	expiry.Kind, expiry.Previous = Expired, &saved
	n.commit(expiry)
	require.Equal(t, "app:ben", n.list("page", kv.HistoryQuery{})[0].User)
	n.requireHas(created)
}

// rebased returns an edit as the node that has accepted it knows it.
func rebased(e Edit, base, value string) Edit {
	e.Sent, e.SentBase, e.SentValue = &Sent{}, []byte(base), []byte(value)
	return e
}

func TestCopyingCompletesTheEntryOfARebasedWrite(t *testing.T) {
	w := newWorld(t, 2)
	a, b := w.nodes[0], w.nodes[1]
	created, stored := w.edit("k", `{"n":5}`), w.edit("k", `{"n":6}`)
	won, lost := rebased(stored, `{"n":1}`, `{"n":2}`), rebased(w.edit("k", `{"n":6}`), `{"m":1}`, `{"m":2}`)
	a.commit(created, won, lost)
	b.commit(created, stored)
	b.requireHas(*won.asSent(), *lost.asSent())
	b.maintain(noBound)
	a.isDown = true
	b.restart()
	b.requireHas(*won.asSent(), *lost.asSent())
	require.Equal(t, idsOf(created, won, lost), new(consumer).drain(b))
	require.Equal(t, a.store.Info(w.table.ID), b.store.Info(w.table.ID))
	require.ElementsMatch(t, []string{"/m", "/n"}, b.list("k", kv.HistoryQuery{Group: true})[0].Places)

	// Another attempt at the write that has lost here has changed the key.
	again := w.edit("k", `{"n":6,"m":2}`)
	again.ID = lost.ID
	b.commit(again)
	b.requireHas(again)
}

func TestSampleOfRebasedWritesCanBeRead(t *testing.T) {
	const path = "testdata/rebased.json"
	w := newWorld(t, 2)
	writer, n := w.nodes[0], w.nodes[1]
	edits := []Edit{w.edit("k", "5"), rebased(w.edit("k", "6"), "1", "2"), rebased(w.edit("k", "6"), "3", "4")}
	if _, err := os.Stat(path); err != nil && *rewrite {
		writer.commit(edits...)
		rows, err := json.Marshal(writer.rows)
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(path, append(rows, '\n'), 0o644))
	}
	rows, err := os.ReadFile(path)
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal(rows, &n.rows))
	writer.isDown = true
	n.requireHas(*edits[1].asSent(), *edits[2].asSent())
	require.Len(t, emptyReplay(t.Context(), n.store.newBatch().open(&w.table, "k")).heads, 2)
}

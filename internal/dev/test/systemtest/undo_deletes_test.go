package systemtest_test

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

func TestAnUndoneEditStaysUndoneAfterItsKeyHasReturned(t *testing.T) {
	t.Parallel()
	d := openSharedDocs(t, "")
	key := d.create("k", `{"title":"A","n":100}`)
	d.putAll(d.ben, key, `{"title":"spam","n":0}`)
	must(d.ben.Delete(t.Context(), "photos", []string{key}))
	d.undoUser(d.anna, "ben", key)
	d.putAll(d.eve, key, `{"title":"A","n":100,"e":1}`)
	d.undoUser(d.anna, "eve", key)
	d.requireValue(key, `{"title":"A","n":100}`)
}

func TestAnUndoKeepsADeleteOfSiblings(t *testing.T) {
	t.Parallel()
	d, ctx := openSharedDocs(t, ""), t.Context()
	key := d.create("k", `{"title":"A"}`)
	read := d.get(key)
	must(d.eve.Save(ctx, "photos", read, []byte(`{"title":"E"}`)))
	must(d.ben.Save(ctx, "photos", read, []byte(`{"title":"A","b":1}`)))
	must(d.anna.Delete(ctx, "photos", []string{key}))
	d.undoUser(d.anna, "eve", key)
	require.False(t, d.get(key).Exists())
}

func TestAnUndoKeepsAKeyThatWasDeletedTwiceAndPutBack(t *testing.T) {
	t.Parallel()
	d, ctx := openSharedDocs(t, ""), t.Context()
	key := d.create("k", `{"title":"A"}`)
	d.putAll(d.eve, key, `{"title":"E"}`)
	read := rest.WithContext(d.get(key).Context)
	must(d.anna.Delete(ctx, "photos", []string{key}, read))
	must(d.ben.Delete(ctx, "photos", []string{key}, read))
	d.undoLastDelete(key)
	d.undoUser(d.anna, "eve", key)
	d.requireValue(key, `{"title":"A"}`)
}

func TestUndoOfAnOlderDeleteNamesTheLast(t *testing.T) {
	t.Parallel()
	d, ctx := openSharedDocs(t, ""), t.Context()
	letEditsWin(t, d.node, "photos")
	key := d.create("k", `{"n":100}`)
	read := d.get(key)
	must(d.ben.Delete(ctx, "photos", []string{key}))
	older := d.awaitTrash(key)[0].ID
	must(d.eve.Save(ctx, "photos", read, []byte(`{"n":99}`)))
	must(d.anna.Delete(ctx, "photos", []string{key}))
	last := d.awaitTrash(key)[0].ID
	_, err := d.anna.Undo(ctx, "photos", key, older)
	require.ErrorIs(t, err, kv.ErrConflict)
	require.ErrorContains(t, err, last[:8])
	must(d.anna.Undo(ctx, "photos", key, last))
	d.requireValue(key, `{"n":99}`)
}

// modelEdit adds to a key's sum, or deletes the key if it adds nothing.
type modelEdit struct {
	user  string
	added int
}

// randomLife is a key that is edited, deleted and brought back at random. Each edit adds another power of two, so the sum
// says which of them count. Only Anna undoes, and her own edits stay.
type randomLife struct {
	*sharedDocs

	key   string
	edits []modelEdit
	// undos maps each undo that is in effect to the indexes of its edits, and editsOf does so for edits and redos.
	undos, editsOf map[string][]int
	log            []string
}

// people has the clients of one node, by their users.
type people map[string]*rest.Client

func (l *randomLife) isUndone(i int) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(l.undos)), func(taken []int) bool { return slices.Contains(taken, i) })
}

// expected returns the key's sum, and whether the key exists.
func (l *randomLife) expected() (sum int, exists bool) {
	exists = true
	for i, e := range l.edits {
		switch {
		case l.isUndone(i):
		case e.added == 0:
			exists = false
		default:
			sum, exists = sum+e.added, true
		}
	}
	return sum, exists
}

func (l *randomLife) exists() bool {
	_, exists := l.expected()
	return exists
}

func (l *randomLife) String() string { return l.key + " after:\n" + strings.Join(l.log, "\n") }

func (l *randomLife) logf(format string, args ...any) {
	l.log = append(l.log, fmt.Sprintf(format, args...))
}

// read checks the key against the model.
func (l *randomLife) read(at people) kv.Entry {
	e, err := at["anna"].Get(l.t.Context(), "photos", l.key)
	if !errors.Is(err, kv.ErrNotFound) {
		require.NoError(l.t, err)
	}
	want := ""
	if sum, exists := l.expected(); exists {
		want = fmt.Sprintf(`{"n":%d}`, sum)
	}
	require.Equal(l.t, want, string(e.Value), l)
	return e
}

// save edits a read, in which the key had some sum.
func (l *randomLife) save(at people, user string, read kv.Entry, sum int) {
	added := 1 << len(l.edits)
	l.logf("%s adds %d to %d", user, added, sum)
	must(at[user].Save(l.t.Context(), "photos", read, fmt.Appendf(nil, `{"n":%d}`, sum+added)))
	l.add(at, modelEdit{user, added})
}

func (l *randomLife) newestID(at people) string { return l.listed(at)[0].ID }

func (l *randomLife) listed(at people) []kv.Edit {
	return must(at["anna"].History(l.t.Context(), "photos", l.key, kv.HistoryQuery{Limit: 3})).Edits
}

// add notes the edit that has just been made.
func (l *randomLife) add(at people, e modelEdit) {
	id := l.newestID(at)
	l.logf("  as %.8s", id)
	l.editsOf[id] = []int{len(l.edits)}
	l.edits = append(l.edits, e)
}

func (l *randomLife) deleteRead(at people, user string, read kv.Entry) {
	l.logf("%s deletes %s", user, read.Value)
	must(at[user].Delete(l.t.Context(), "photos", []string{l.key}, rest.WithContext(read.Context)))
}

// writeConcurrently makes two writes from one read. A delete loses against a save.
func (l *randomLife) writeConcurrently(random *rand.Rand, first, second people) {
	read, other := l.read(first), l.read(second)
	sum, _ := l.expected()
	l.logf("concurrently:")
	switch random.IntN(5) {
	case 0:
		l.save(first, "anna", read, sum)
		l.deleteRead(second, "anna", other)
	case 1:
		user := oneOf(random, "anna", "ben", "eve")
		l.deleteRead(first, user, read)
		l.add(first, modelEdit{user: user})
		l.save(second, "anna", other, sum)
	case 2:
		l.deleteRead(first, "anna", read)
		l.add(first, modelEdit{user: "anna"})
		l.deleteRead(second, "anna", other)
		l.editsOf[l.newestID(second)] = []int{len(l.edits) - 1} // to undo either is to undo both
	default:
		l.save(first, oneOf(random, "anna", "ben", "eve"), read, sum)
		l.save(second, oneOf(random, "anna", "ben", "eve"), other, sum)
	}
}

func (l *randomLife) undoAllOf(at people, user string) {
	var taken []int
	for i, e := range l.edits {
		if e.user == user && (len(taken) > 0 || !l.isUndone(i)) {
			taken = append(taken, i)
		}
	}
	keys := l.undoUser(at["anna"], user, l.key)
	l.logf("undo of %s: %+v", user, keys)
	if len(keys) > 0 {
		require.Empty(l.t, keys[0].Error, l)
	}
	switch {
	case len(taken) == 0:
	case len(keys) > 0:
		l.undos[keys[0].ID] = taken
	default:
		// Nothing is written to a key that stays in the trash.
		l.undos[""] = taken
		require.False(l.t, l.exists(), l)
		delete(l.undos, "")
	}
}

// undoOne takes back an edit, an undo or a redo. That may be refused, and must then change nothing.
func (l *randomLife) undoOne(at people, id string) {
	undone, err := at["anna"].Undo(l.t.Context(), "photos", l.key, id)
	l.logf("undo of %.8s: %.8s, %v", id, undone.ID, err)
	if errors.Is(err, kv.ErrConflict) {
		return
	}
	require.NoError(l.t, err)
	if taken, isRedo := l.undos[id]; isRedo {
		delete(l.undos, id)
		l.editsOf[undone.ID] = taken
	} else {
		l.undos[undone.ID] = l.editsOf[id]
	}
}

// undoNewest takes back one of the three newest entries, unless it is an edit of Anna's.
func (l *randomLife) undoNewest(random *rand.Rand, at people) {
	e := oneOf(random, l.listed(at)...)
	isEditOfAnna := e.User == "app:anna" && e.Undoes == "" && l.undos[e.ID] == nil
	if isKnown := l.undos[e.ID] != nil || l.editsOf[e.ID] != nil; isKnown && !isEditOfAnna {
		l.undoOne(at, e.ID)
	}
}

func (l *randomLife) step(random *rand.Rand, at people) {
	read, user := l.read(at), oneOf(random, "anna", "ben", "eve")
	switch choice := random.IntN(12); {
	case choice < 3:
		l.undoAllOf(at, oneOf(random, "ben", "eve"))
	case choice < 5:
		l.undoNewest(random, at)
	case !l.exists():
		l.undoOne(at, l.awaitTrashAt(at["anna"], l.key)[0].ID)
	case choice < 6 && random.IntN(4) == 0:
		l.logf("%s sets a time to live", user)
		require.NoError(l.t, l.put(at[user], l.key, string(read.Value), rest.WithTTL(time.Millisecond)))
		await(l.t, func() bool { return l.listed(at)[0].Kind == kv.EditDelete }, l)
		l.add(at, modelEdit{user: user})
	case choice < 7:
		l.deleteRead(at, user, read)
		l.add(at, modelEdit{user: user})
	case choice < 9:
		l.writeConcurrently(random, at, at)
	default:
		sum, _ := l.expected()
		l.save(at, user, read, sum)
	}
	l.read(at)
}

func TestUndosLeaveTheOtherEditsAndDeletesInEffect(t *testing.T) {
	t.Parallel()
	d, random := openSplitDocs(t), rand.New(rand.NewPCG(1, 2))
	letEditsWin(t, d.node, "photos")
	sides := []people{{}, {}}
	for _, user := range []string{"anna", "ben", "eve"} {
		sides[0][user], sides[1][user] = d.cluster.as(user, d.cluster.nodes["a"]), d.cluster.as(user, d.cluster.nodes["c"])
	}
	var lives []*randomLife
	for i := range testsize.Pick(2, 60) {
		key := d.create(strconv.Itoa(i)+".", `{"n":0}`)
		lives = append(lives, &randomLife{sharedDocs: d.sharedDocs, key: key, undos: map[string][]int{}, editsOf: map[string][]int{}})
	}
	for round := range 4 {
		d.cluster.heal()
		for _, l := range lives {
			l.logf("at node %d:", round%2)
			for range 8 {
				l.step(random, sides[round%2])
			}
		}
		d.cluster.heal()
		d.undoAll(kv.UndoQuery{User: "app:nobody", Prefix: d.prefix, Since: d.since, Preview: true}) // completes the history at node a
		d.cluster.links.Cut([]string{"c"}, []string{"a", "b"})
		for _, l := range lives {
			switch first := random.IntN(4); {
			case !l.exists():
			case first < 2:
				l.logf("during a split, first at node %d:", first)
				l.writeConcurrently(random, sides[first], sides[1-first])
			case first == 2:
				l.logf("during a split:")
				read := l.read(sides[1])
				sum, _ := l.expected()
				l.undoAllOf(sides[0], oneOf(random, "ben", "eve"))
				l.save(sides[1], "anna", read, sum)
			}
		}
	}
}

package documenttest_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/kvnode/kvnode/plugins"
	"github.com/kvnode/kvnode/plugins/examples"
)

// A card is a node of a tree. The root of a board has columns, which have cards, and that of a list has only cards.
type card struct {
	ID       int     `json:"id,omitempty"`
	Title    int     `json:"title"`
	Children []*card `json:"children"`

	parent *card
}

// cardsOf returns a document's cards by their IDs. The root has 0.
func cardsOf(t require.TestingT, text string) map[int]*card {
	var root card
	require.NoError(t, json.Unmarshal([]byte(text), &root), text)
	all := map[int]*card{}
	for queue := []*card{&root}; len(queue) > 0; queue = queue[1:] {
		c := queue[0]
		require.NotContains(t, all, c.ID, "a card is there twice in %s", text)
		all[c.ID] = c
		for _, child := range c.Children {
			child.parent, queue = c, append(queue, child)
		}
	}
	return all
}

func (c *card) detach() {
	c.parent.Children = slices.DeleteFunc(c.parent.Children, func(o *card) bool { return o == c })
}

func (c *card) isWithin(o *card) bool { return c == o || c.parent != nil && c.parent.isWithin(o) }

func (c *card) depth() (n int) {
	for ; c.parent != nil; c = c.parent {
		n++
	}
	return n
}

func (e *editor) attach(c, parent *card) {
	c.parent, parent.Children = parent, slices.Insert(parent.Children, e.IntN(len(parent.Children)+1), c)
}

func (e *editor) newCard() *card {
	return &card{ID: e.number(), Title: e.number(), Children: []*card{}}
}

func (e *editor) pick(all map[int]*card) *card {
	return all[slices.Sorted(maps.Keys(all))[e.IntN(len(all))]]
}

// tree makes a document of at most so many levels of cards.
func (e *editor) tree(levels int) string {
	all := map[int]*card{0: {Children: []*card{}}}
	for len(all) < 3+e.IntN(20) {
		if parent := e.pick(all); parent.depth() < levels {
			c := e.newCard()
			all[c.ID] = c
			e.attach(c, parent)
		}
	}
	return plain(all[0])
}

// dragged moves, edits, adds and removes some cards.
func (e *editor) dragged(t require.TestingT, text string, levels int) string {
	for range 1 + e.IntN(4) {
		all := cardsOf(t, text)
		c, parent := e.pick(all), e.pick(all)
		switch action := e.IntN(8); {
		case action == 0 && c.ID != 0:
			c.detach()
		case action == 1 && parent.depth() < levels:
			e.attach(e.newCard(), parent)
		case action < 4:
			c.Title = e.number()
		case !parent.isWithin(c) && (levels > 2 || parent.depth() == c.depth()-1):
			c.detach()
			e.attach(c, parent)
		}
		text = plain(all[0])
	}
	return text
}

// hasOverlapAt reports whether a place is that of a card, or of its title.
func hasOverlapAt(c *card, member string, v plugins.Verdict) bool {
	place := member
	for ; c.parent != nil; c = c.parent {
		place = fmt.Sprintf("/children/%d%s", slices.Index(c.parent.Children, c), place)
	}
	return slices.Contains(v.Overlaps, place)
}

func isUnderOverlap(c *card, v plugins.Verdict) bool {
	return c != nil && (hasOverlapAt(c, "", v) || isUnderOverlap(c.parent, v))
}

// checkCard checks that each change of one side to a card has applied, or is an overlap at that card.
func checkCard(base, side, other, got *card, v plugins.Verdict) (problem string) {
	switch {
	case side == nil:
		if base != nil && got != nil && !isUnderOverlap(got, v) {
			return "its removal is undone"
		}
	case got == nil:
		isChanged := base == nil || side.Title != base.Title || side.parent.ID != base.parent.ID
		if other != nil || isChanged {
			return "it is lost"
		}
	case (base == nil || side.Title != base.Title) && got.Title != side.Title && !hasOverlapAt(got, "/title", v):
		return "its edit is lost"
	case side.ID != 0 && (base == nil || side.parent.ID != base.parent.ID) && got.parent.ID != side.parent.ID && !hasOverlapAt(got, "", v):
		return "its move is lost"
	}
	return ""
}

func TestNoCardIsLostOrDoubledAndEveryChangeAppliesOrIsAnOverlap(t *testing.T) {
	m := load(t, examples.JSONMerge())
	for name, levels := range map[string]int{"list": 1, "board": 2, "tree": 6} {
		t.Run(name, func(t *testing.T) {
			var clean, overlapping int
			forEditors(t, func(t *rapid.T, e *editor) {
				b := e.tree(levels)
				o, n := e.dragged(t, b, levels), e.dragged(t, b, levels)
				v := merge(t, m, conflict(b, o, n))
				base, older, newer, got := cardsOf(t, b), cardsOf(t, o), cardsOf(t, n), cardsOf(t, string(v.Value))
				for _, id := range slices.Concat(slices.Sorted(maps.Keys(older)), slices.Sorted(maps.Keys(newer)), slices.Sorted(maps.Keys(got))) {
					problem := checkCard(base[id], older[id], newer[id], got[id], v) + checkCard(base[id], newer[id], older[id], got[id], v)
					require.Empty(t, problem, "card %d\nbase   %s\nolder  %s\nnewer  %s\nresult %s %q", id, b, o, n, v.Value, v.Overlaps)
				}
				if v.NumOverlaps > 0 {
					overlapping++
				} else {
					clean++
				}
			})
			require.Greater(t, min(clean, overlapping), 10*inputsPerSeed(), "both outcomes must be common")
		})
	}
}

// Without IDs the columns are matched by position, so a side's cards can seem to have moved when they have not.
func TestNoCardIsLostOrDoubledInColumnsWithoutIDs(t *testing.T) {
	m := load(t, examples.JSONMerge())
	forEditors(t, func(t *rapid.T, e *editor) {
		withoutIDs := func(text string) string {
			root := cardsOf(t, text)[0]
			for _, column := range root.Children {
				column.ID = 0
			}
			return plain(root)
		}
		b := e.tree(2)
		o, n := withoutIDs(e.dragged(t, b, 2)), withoutIDs(e.dragged(t, b, 2))
		v := merge(t, m, conflict(withoutIDs(b), o, n))
		for id := range cardsOf(t, b) {
			member := fmt.Sprintf(`"id":%d,`, id)
			times, least := strings.Count(string(v.Value), member), min(strings.Count(o, member), strings.Count(n, member))
			require.True(t, times >= least && times <= 1, "card %d\nbase   %s\nolder  %s\nnewer  %s\nresult %s %q", id, withoutIDs(b), o, n, v.Value, v.Overlaps)
		}
	})
}

// mixedRecords makes an array in which only some records have an ID, so that it is merged by position.
func (e *editor) mixedRecords(ids []int) string {
	records := []map[string]int{}
	for _, id := range ids[:e.IntN(len(ids)+1)] {
		title := e.IntN(3)
		records = append(records, []map[string]int{{"id": id}, {"id": id, "t": title}, {"t": title}}[e.IntN(3)])
	}
	return plain(records)
}

func TestTheSameChangeToRecordsWithAndWithoutIDsAppliesOnce(t *testing.T) {
	m := load(t, examples.JSONMerge())
	forEditors(t, func(t *rapid.T, e *editor) {
		arrays := func() string {
			ids := e.Perm(6)
			return `"a":` + e.mixedRecords(ids[:4]) + `,"b":` + e.mixedRecords(ids[4:])
		}
		base, changed := "{"+arrays()+"}", arrays()
		with := func(members string) string { return "{" + changed + members + "}" }
		for _, own := range [][2]string{{"", ""}, {`,"x":1`, `,"y":2`}} {
			for _, config := range []string{`{"":"manual"}`, `{"/*/*/notes":"prose"}`, `{"/*/*/votes":"sum"}`} {
				v := merge(t, m, withConfig(conflict(base, with(own[0]), with(own[1])), config))
				require.JSONEq(t, with(own[0]+own[1]), string(v.Value), "base %s, rules %s", base, config)
			}
		}
	})
}

func TestNearlyEqualArraysGiveTheLongerOneOrAnOverlap(t *testing.T) {
	m := load(t, examples.JSONMerge())
	forEditors(t, func(t *rapid.T, e *editor) {
		distinct := []int{3, 6}[e.IntN(2)]
		numbers := func() []int {
			all := e.Perm(6)[:e.IntN(5)]
			for i := range all {
				all[i] %= distinct
			}
			return all
		}
		base, shorter := numbers(), numbers()
		longer := plain(slices.Insert(slices.Clone(shorter), e.IntN(len(shorter)+1), 9))
		v := merge(t, m, conflict(plain(base), plain(shorter), longer))
		if v.NumOverlaps > 0 {
			return
		}
		require.Equal(t, jsonItems(longer), jsonItems(string(v.Value)), "%v %v", base, shorter)
		if distinct == 6 { // among repeated elements, the place of the 9 is ambiguous
			require.Equal(t, longer, string(v.Value), "%v %v", base, shorter)
		}
	})
}

func TestARecordThatBothSidesMovedAlikeKeepsItsNeighborsAndEdits(t *testing.T) {
	m := load(t, examples.JSONMerge())
	const added, reordered = `[{"id":2},{"id":1,"t":"b"}]`, `[{"id":3,"t":"a"},{"t":"b"},{"id":1}]`
	for _, c := range []struct{ base, one, other, want string }{
		{`[{"id":1},{"t":"b"}]`, added, added, added},
		{`[{"t":"b"},{"id":3},{"t":"a"}]`, reordered, reordered, reordered},
		{`[{"id":1},{"t":"b"}]`, added, `[{"id":2},{"id":1,"t":"b"},5]`, `[{"id":2},{"id":1,"t":"b"},5]`},
		{`[{"id":1},2,3]`, `[2,3,{"id":1,"x":1}]`, `[2,3,{"id":1,"y":1}]`, `[2,3,{"id":1,"x":1,"y":1}]`},
	} {
		require.JSONEq(t, c.want, string(merge(t, m, conflict(c.base, c.one, c.other)).Value))
		require.JSONEq(t, c.want, string(merge(t, m, conflict(c.base, c.other, c.one)).Value))
	}
	v := merge(t, m, conflict(`[{"id":1},2,3]`, `[2,3,{"id":1,"x":1}]`, `[2,3,{"id":1,"x":2}]`))
	require.Equal(t, []string{"/2/x"}, v.Overlaps)
}

// Each side drags elements within its own part of a list.
func TestMovesOfDifferentElementsAllApply(t *testing.T) {
	m := load(t, examples.JSONMerge())
	forEditors(t, func(t *rapid.T, e *editor) {
		var base, want []any
		lists, isSet := make([][]any, 2+e.IntN(3)), e.IntN(2) == 0
		for range 1 + e.IntN(5) {
			var part []any
			for range 2 + e.IntN(5) {
				part = append(part, map[bool]any{true: e.text(), false: e.newCard()}[isSet])
			}
			moved, owner := slices.Clone(part), e.IntN(len(lists))
			e.Shuffle(len(moved), func(i, j int) { moved[i], moved[j] = moved[j], moved[i] })
			base, want = append(base, part...), append(want, moved...)
			for side := range lists {
				lists[side] = append(lists[side], map[bool][]any{true: moved, false: part}[side == owner]...)
			}
		}
		var versions []string
		for _, list := range lists {
			versions = append(versions, plain(list))
		}
		v := merge(t, m, conflict(plain(base), versions...))
		require.Equal(t, plain(want), string(v.Value))
		require.Zero(t, v.NumOverlaps)
	})
}

func TestReorderedNumbersAreNeitherLostNorDoubled(t *testing.T) {
	m := load(t, examples.JSONMerge())
	forEditors(t, func(t *rapid.T, e *editor) {
		n := 3 + e.IntN(6)
		base := e.Perm(n)
		var got []int
		require.NoError(t, json.Unmarshal(merge(t, m, conflict(plain(base), plain(e.Perm(n)), plain(e.Perm(n)))).Value, &got))
		require.ElementsMatch(t, base, got)
	})
}

func TestMovesThatNestMoreThanAHundredLevelsAreRefused(t *testing.T) {
	m := load(t, examples.JSONMerge())
	chain := func(id, levels int, inner string) string {
		return fmt.Sprintf(`{"id":%d,"c":%s}`, id, strings.Repeat("[", levels)+inner+strings.Repeat("]", levels))
	}
	for levels, isRefused := range map[int]bool{32: false, 33: true} {
		link := func(id int, inner string) string { return chain(id, levels, inner) }
		last := `{"id":4}`
		base, older := "["+link(1, "")+","+link(2, "")+","+link(3, "")+","+last+"]", "["+link(1, link(2, ""))+","+link(3, last)+"]"
		v, err := m.Resolve(t.Context(), conflict(base, older, "["+link(1, "")+","+link(2, link(3, ""))+","+last+"]"))
		require.NoError(t, err)
		if isRefused {
			require.Contains(t, v.Message, "more than 100 levels")
		} else {
			require.Equal(t, "["+link(1, link(2, link(3, last)))+"]", string(v.Value))
		}
	}
}

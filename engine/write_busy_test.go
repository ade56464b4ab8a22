package engine_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/kv"
)

const numTypists = 16

func playWithTypists(t *testing.T, stories ...func(*lamp)) {
	t.Helper()
	playWithLampsIn(t, kv.TableOptions{Deletes: kv.VisibleDeletes, HandlerConfig: new(`{"/n":"sum","/text":"prose","/updated":"max"}`)}, stories...)
}

// page is a document in which each typist has a line.
type page struct {
	N     int    `json:"n"`
	Title int    `json:"title"`
	Text  string `json:"text"`
	// Updated is the time of the last edit.
	Updated string `json:"updated"`
	// Position is merged by position, and so gets no stamps. Body is a field of Yjs.
	Position [2]int            `json:"position"`
	Body     map[string]string `json:"body"`
}

func (l *lamp) openPage() kv.Entry {
	var text strings.Builder
	for line := range numTypists {
		fmt.Fprintf(&text, "Line %d: (end)\n", line)
	}
	l.put("a", l.edited(kv.Entry{Value: []byte("{}")}, func(p *page) { p.Text, p.Body = text.String(), map[string]string{} }))
	l.c.Converge()
	return l.read("a")
}

func (l *lamp) edited(seen kv.Entry, change func(*page)) []byte {
	var p page
	require.NoError(l.t, json.Unmarshal(seen.Value, &p))
	change(&p)
	value, err := json.Marshal(p)
	require.NoError(l.t, err)
	return value
}

func typing(line int, word string) func(*page) {
	label := fmt.Sprintf("Line %d: ", line)
	return func(p *page) { p.Text = strings.Replace(p.Text, label, label+word+" ", 1) }
}

func titling(title int) func(*page) { return func(p *page) { p.Title = title } }

// pushed returns a device's write, which is later than all before it.
func (l *lamp) pushed(seen kv.Entry, change func(*page)) push.Write {
	l.c.Pass(3 * time.Millisecond)
	w := l.shop.adds(seen, 0)
	w.Value, w.EditTime = l.edited(seen, change), time.Now().Add(-time.Millisecond)
	return w
}

// crowd lets all typists but the last three edit one read, which makes the key busy.
func (l *lamp) crowd() (seen kv.Entry) {
	seen = l.openPage()
	for line := range numTypists - 3 {
		l.deliver(l.pushed(seen, typing(line, "hello")))
	}
	return seen
}

func hasSibling(e kv.Entry, value []byte) bool {
	return slices.ContainsFunc(e.Siblings, func(v kv.Version) bool { return bytes.Equal(v.Value, value) })
}

func TestOnlyTypingInABusyDocumentIsSettledEarly(t *testing.T) {
	playWithTypists(t, typingIsSettled, fewTypistsAreNotSettled, pauseEndsSettling, titleStaysASibling, overlapStaysWithItsSiblings,
		deleteStaysASibling, deleteWinsAgainstARepetition, deleteWinsAgainstAnUnchangedSave, shorterLifeIsNotSettled,
		positionStaysASibling, richTextIsSettled, typingWithItsTimeIsSettled)
}

func typingIsSettled(l *lamp) {
	l.crowd()
	require.Len(l.t, l.read("b").Siblings, 2)
	require.Equal(l.t, numTypists-3, bytes.Count(l.read("b").Value, []byte("hello")))
}

func typingWithItsTimeIsSettled(l *lamp) {
	seen := l.openPage()
	for line := range numTypists {
		l.deliver(l.pushed(seen, func(p *page) {
			typing(line, "hello")(p)
			p.Updated = fmt.Sprintf("2027-01-04T10:00:%02dZ", 59-line)
		}))
	}
	require.Len(l.t, l.read("b").Siblings, 2)
	require.Contains(l.t, string(l.read("b").Value), "10:00:59Z")
}

func fewTypistsAreNotSettled(l *lamp) {
	seen := l.openPage()
	for line := range 10 {
		l.deliver(l.pushed(seen, typing(line, "hello")))
	}
	require.Len(l.t, l.read("b").Siblings, 10)
}

func pauseEndsSettling(l *lamp) {
	seen := l.crowd()
	l.c.Pass(11 * time.Second)
	l.deliver(l.pushed(seen, typing(numTypists-1, "hello")))
	require.Len(l.t, l.read("b").Siblings, 3)
}

// The device that has lost finds its own value among the siblings.
func titleStaysASibling(l *lamp) {
	seen := l.crowd()
	loser := l.pushed(seen, titling(1))
	l.deliver(loser)
	l.deliver(l.pushed(seen, typing(numTypists-1, "hello")))
	l.deliver(l.pushed(seen, titling(2)))
	l.deliver(l.pushed(seen, typing(numTypists-2, "hello")))
	shown := l.read("b")
	require.Equal(l.t, []string{"/title"}, shown.Overlaps)
	require.True(l.t, hasSibling(shown, loser.Value))

	l.deliver(l.pushed(shown, typing(0, "again")))
	for line := 1; line <= 3; line++ {
		l.deliver(l.pushed(shown, typing(line, "again")))
	}
	require.Len(l.t, l.read("b").Siblings, 2, "somebody has written who had read the titles")
	require.Contains(l.t, string(l.read("b").Value), `"title":2`)
}

func positionStaysASibling(l *lamp) {
	seen := l.crowd()
	loser := l.pushed(seen, func(p *page) { p.Position[0] = 3 })
	l.deliver(loser)
	l.deliver(l.pushed(seen, typing(numTypists-1, "hello")))
	l.deliver(l.pushed(seen, func(p *page) { p.Position[0] = 4 }))
	require.Equal(l.t, []string{"/position/0"}, l.read("b").Overlaps)
	require.True(l.t, hasSibling(l.read("b"), loser.Value))
}

func richTextIsSettled(l *lamp) {
	const update = "AQHL4sbJBQAEAQABYQA="
	seen := l.openPage()
	for i := range numTypists {
		l.deliver(l.pushed(seen, func(p *page) { p.Body[fmt.Sprintf("%016x", i)] = update }))
	}
	require.Len(l.t, l.read("b").Siblings, 2)
	require.Equal(l.t, numTypists, bytes.Count(l.read("b").Value, []byte(update)))
}

func overlapStaysWithItsSiblings(l *lamp) {
	seen := l.crowd()
	atSamePlace := l.pushed(seen, typing(0, "goodbye"))
	l.deliver(atSamePlace)
	l.deliver(l.pushed(seen, typing(numTypists-1, "hello")))
	shown := l.read("b")
	require.Equal(l.t, []string{"/text"}, shown.Overlaps)
	require.True(l.t, hasSibling(shown, atSamePlace.Value))
}

func deleteStaysASibling(l *lamp) {
	seen := l.crowd()
	l.deliver(l.shop.deletes(seen))
	l.deliver(l.pushed(seen, typing(numTypists-1, "hello")))
	deleted, err := l.c.Node("b").Get(l.t.Context(), "carts", l.key)
	require.ErrorIs(l.t, err, kv.ErrNotFound)
	require.True(l.t, slices.ContainsFunc(deleted.Siblings, func(v kv.Version) bool { return v.Deleted }))
}

// The first attempt and the delete are on one side of a network split. The repetition causes a settlement on the other.
func deleteWinsAgainstARepetition(l *lamp) {
	seen := l.crowd()
	l.c.Converge()
	l.c.Net().Cut([]string{"a"}, []string{"b"})
	w := l.pushed(seen, typing(numTypists-1, "hello"))
	l.shop.delivers(l.c.Node("a"), w)
	l.shop.delivers(l.c.Node("a"), l.shop.deletes(l.read("a")))
	l.deliver(w)
	require.Len(l.t, l.read("b").Siblings, 2)
	heal(l.c)
	requireNowhere(l.t, l.c, l.key)
}

func deleteWinsAgainstAnUnchangedSave(l *lamp) {
	seen := l.crowd()
	all := l.read("b")
	l.deliver(l.pushed(seen, func(*page) {}))
	l.deliver(l.shop.deletes(all))
	l.c.Converge()
	requireNowhere(l.t, l.c, l.key)
}

func shorterLifeIsNotSettled(l *lamp) {
	seen := l.crowd()
	w := l.pushed(seen, typing(numTypists-1, "hello"))
	w.TTL = new(time.Hour)
	l.deliver(w)
	require.Len(l.t, l.read("b").Siblings, 3)
}

// shown is what a read says, apart from the siblings.
type shown struct {
	value       string
	hasOverlaps bool
}

// typeAtRandom lets devices and saving clients at both nodes type, vote and change the title, after reads of various ages. It
// returns what the key shows after each write, and how many siblings it has had in all.
func (l *lamp) typeAtRandom(seed uint64, maySettleEarly bool) (reads []shown, numSiblings int) {
	random := rand.New(rand.NewPCG(seed, 1))
	seen := slices.Repeat([]kv.Entry{l.openPage()}, numTypists)
	for i := range 200 {
		typist := random.IntN(numTypists)
		at := l.c.Node(l.c.Names()[typist%2])
		if !maySettleEarly {
			engine.ForgetBusyKeys(at.Engine)
		}
		change := typing(typist, fmt.Sprint("word", i))
		switch n := random.IntN(60); {
		case n < 2:
			change = titling(i + 1)
		case n < 8:
			change = func(p *page) { p.N++ }
		}
		if w := l.pushed(seen[typist], change); typist%4 < 2 {
			seen[typist] = l.shop.delivers(at, w)
		} else {
			var err error
			seen[typist], err = kv.Save(l.t.Context(), at, "carts", seen[typist], w.Value)
			require.NoError(l.t, err)
		}
		l.c.Pass(20 * time.Millisecond)
		read := l.read("a")
		require.Equal(l.t, string(read.Value), string(l.read("b").Value))
		reads, numSiblings = append(reads, shown{string(read.Value), read.NumOverlaps > 0}), numSiblings+len(read.Siblings)
		if random.IntN(20) > 0 { // otherwise the typist continues from their own write
			seen[typist] = read
		}
	}
	return reads, numSiblings
}

// beginsOverlap reports whether a read is the first to report an overlap. Which read is the last depends on whether a save
// that continues another has settled the key meanwhile, since that keeps the overlap for whoever has not read it.
func beginsOverlap(reads []shown, i int) bool {
	return reads[i].hasOverlaps && (i == 0 || !reads[i-1].hasOverlaps)
}

func TestEarlySettlementChangesNoValueAndHidesNoOverlap(t *testing.T) {
	var stories []func(*lamp)
	for seed := range uint64(testsize.Pick(1, 8)) {
		var want []shown
		var mostSiblings int
		stories = append(stories, func(l *lamp) { want, mostSiblings = l.typeAtRandom(seed, false) }, func(l *lamp) {
			got, numSiblings := l.typeAtRandom(seed, true)
			for i := range want {
				require.Equal(l.t, want[i].value, got[i].value, "seed %d, write %d", seed, i)
				if beginsOverlap(want, i) || beginsOverlap(got, i) {
					require.Equal(l.t, want[i].hasOverlaps, got[i].hasOverlaps, "seed %d, write %d", seed, i)
				}
			}
			require.Less(l.t, numSiblings, mostSiblings)
		})
	}
	playWithTypists(t, stories...)
}

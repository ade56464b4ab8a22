package formcheck

// Boards are documents whose cards are added, moved, changed and removed. No removed card may return, and the others
// have all their votes. reports.go checks what their authors are told.

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
)

// InitialBoard is the first value of each board.
const InitialBoard = `{"doing":[{"id":"a","due":"","votes":0}],"done":[{"id":"b","due":"","votes":0}],"todo":[{"id":"c","due":"","votes":0}]}`

const (
	// A board with few cards has many overlaps.
	leastCards, mostCards = 2, 4
	// maxVotes keeps a card's votes exact in JavaScript.
	maxVotes = 50
)

// card has a bit in Votes for each vote, so a form shows which of them its person has seen.
type card struct {
	ID    string `json:"id"`
	Due   string `json:"due"`
	Votes int64  `json:"votes"`
}

// board has the cards of each lane.
type board map[string][]card

type changeKind string

const (
	addsCard    changeKind = "adds"
	removesCard changeKind = "removes"
	movesCard   changeKind = "moves"
	setsDue     changeKind = "dates"
	addsVote    changeKind = "votes for"
)

// cardChange is one save of a board.
type cardChange struct {
	Author

	kind changeKind
	// seen and after are the card as the form had shown it and as it was saved, and from and to its lanes.
	seen, after card
	from, to    string
	// cancelsSave says that the board is again exactly as before the person's previous save, which was offline.
	cancelsSave bool
}

func (c *cardChange) vote() int64 { return c.after.Votes - c.seen.Votes }

func (c *cardChange) String() string {
	text := fmt.Sprintf("%s %s %s %v in %s: %v in %s", c.Time.UTC().Format("15:04:05.000"), c.Name, c.kind, c.seen, c.from, c.after, c.to)
	if c.IsOffline {
		return text + ", offline"
	}
	return text
}

// cardHistory has the changes of one card in order, and the reports about it.
type cardHistory struct {
	changes []*cardChange
	told    []told
}

func (h *cardHistory) ofKind(kind changeKind) []*cardChange {
	return slices.DeleteFunc(slices.Clone(h.changes), func(c *cardChange) bool { return c.kind != kind })
}

func (h *cardHistory) isRemoved() bool { return len(h.ofKind(removesCard)) > 0 }

func (h *cardHistory) allVotes() int64 { return 1<<len(h.ofKind(addsVote)) - 1 }

// violation adds the card's last changes and reports to a finding.
func (h *cardHistory) violation(key, id, finding string) string {
	lines := []string{fmt.Sprintf("%s/%s, card %s: %s", Table, key, id, finding)}
	for _, c := range h.changes[max(len(h.changes)-savesInStory, 0):] {
		lines = append(lines, c.String())
	}
	for _, t := range h.told[max(len(h.told)-savesInStory, 0):] {
		lines = append(lines, t.String())
	}
	return strings.Join(lines, "\n  ")
}

// Boards chooses the edits of some boards, and checks their results. It is not safe for concurrent use.
type Boards struct {
	// cards has each board's cards by their IDs, including the removed ones.
	cards    map[string]map[string]*cardHistory
	numSaves int
	// beforeOfflineSave has the base of a person's last save of a board, by key and person, if that was offline.
	beforeOfflineSave map[[2]string]string
}

// NewBoards returns the history of some keys that have the value InitialBoard.
func NewBoards(keys []string) *Boards {
	b := &Boards{cards: map[string]map[string]*cardHistory{}, beforeOfflineSave: map[[2]string]string{}}
	for _, key := range keys {
		b.cards[key] = map[string]*cardHistory{"a": {}, "b": {}, "c": {}}
	}
	return b
}

// Has reports whether a key is one of the boards.
func (b *Boards) Has(key string) bool { return b.cards[key] != nil }

// parse returns a board, and its cards in order, each as a change that is yet to be chosen.
func (b *Boards) parse(key, value string) (lanes board, cards []*cardChange, _ error) {
	isBoard := json.Unmarshal([]byte(value), &lanes) == nil && len(lanes) == 3
	for _, lane := range slices.Sorted(maps.Keys(lanes)) {
		for _, c := range lanes[lane] {
			isRepeated := slices.ContainsFunc(cards, func(other *cardChange) bool { return other.seen.ID == c.ID })
			isBoard = isBoard && b.cards[key][c.ID] != nil && !isRepeated
			cards = append(cards, &cardChange{seen: c, after: c, from: lane, to: lane})
		}
	}
	if !isBoard {
		return nil, nil, fmt.Errorf("no edits lead to %.300q", value)
	}
	return lanes, cards, nil
}

// Edit changes the board that a form shows. The caller must save the result before the next call.
func (b *Boards) Edit(key, shown string, by Author, random *rand.Rand) (string, error) {
	lanes, cards, err := b.parse(key, shown)
	if err != nil {
		return "", err
	}
	b.numSaves++
	c := b.choose(key, cards, slices.Sorted(maps.Keys(lanes)), random)
	c.Author = by
	if c.kind == addsCard {
		b.cards[key][c.after.ID] = &cardHistory{}
	}
	h := b.cards[key][c.after.ID]
	h.changes = append(h.changes, c)
	lanes.apply(c)
	value, err := json.Marshal(lanes)
	author := [2]string{key, by.Person}
	c.cancelsSave = string(value) == b.beforeOfflineSave[author]
	delete(b.beforeOfflineSave, author)
	if by.IsOffline {
		b.beforeOfflineSave[author] = shown
	}
	return string(value), err
}

func (b *Boards) choose(key string, cards []*cardChange, lanes []string, random *rand.Rand) *cardChange {
	word, draw := "v"+strconv.Itoa(b.numSaves), random.IntN(20)
	if len(cards) < leastCards || draw < 2 && len(cards) < mostCards {
		return &cardChange{kind: addsCard, after: card{ID: word}, to: lanes[random.IntN(len(lanes))]}
	}
	c := cards[random.IntN(len(cards))]
	switch numVotes := len(b.cards[key][c.seen.ID].ofKind(addsVote)); {
	case draw < 4:
		c.kind, c.to = removesCard, ""
	case draw < 8:
		c.kind, c.to = movesCard, lanes[(slices.Index(lanes, c.from)+1+random.IntN(len(lanes)-1))%len(lanes)]
	case draw < 13 && numVotes < maxVotes:
		c.kind, c.after.Votes = addsVote, c.seen.Votes+1<<numVotes
	default:
		c.kind, c.after.Due = setsDue, word
	}
	return c
}

// apply puts a card at the front of a new lane, which changes the indexes of the others.
func (b board) apply(c *cardChange) {
	at := slices.Index(b[c.from], c.seen)
	if c.from == c.to {
		b[c.from][at] = c.after
		return
	}
	if c.kind != addsCard {
		b[c.from] = slices.Delete(b[c.from], at, at+1)
	}
	if c.kind != removesCard {
		b[c.to] = slices.Insert(b[c.to], 0, c.after)
	}
}

// Check returns the violations in a board's value. All saves must have been delivered.
func (b *Boards) Check(key, value string) (violations []string) {
	_, cards, err := b.parse(key, value)
	if err != nil {
		return []string{fmt.Sprintf("%s/%s: %v", Table, key, err)}
	}
	for id, h := range b.cards[key] {
		var f findings
		switch at := slices.IndexFunc(cards, func(c *cardChange) bool { return c.seen.ID == id }); {
		case at < 0 && !h.isRemoved():
			f.add("it is missing, but nobody has removed it")
		case at < 0:
			f = h.untold(nil)
		case h.isRemoved():
			f.add("it was removed, and has returned as %v", cards[at].seen)
		case cards[at].seen.Votes != h.allVotes():
			f.add("it has the votes %b, but should have %b", cards[at].seen.Votes, h.allVotes())
		default:
			f = h.untold(cards[at])
		}
		for _, finding := range f {
			violations = append(violations, h.violation(key, id, finding))
		}
	}
	return violations
}

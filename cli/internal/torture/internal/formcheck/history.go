// Package formcheck checks that documents end as people meant them: each field has its latest change, each sum has all
// additions, and each list has what was added and not removed.
//
// People save one after another, so the order of their saves is known. Each edits whatever its form shows, however old
// that is. Every value that a field is set to is unique, and so identifies its save.
//
// A field is contested if the author of its latest change had not seen the change before it.
//
// Between the checks, a read just after a save must have that save's change, and no addition that nobody has made.
//
// The documents can also be the orders of a shop, which a plugin's own rules merge (orders.go). Boards have their own
// checks (boards.go), which include the reports of overlaps (reports.go).
package formcheck

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Table is a table of documents with the Rules, whose keys start with the value Initial.
const (
	Table   = "forms"
	Rules   = `{"/count":"sum","/cards/*/count":"sum","/*/*/votes":"sum"}`
	Initial = `{` + documentMembers + `}`

	documentMembers = `"id":"","title":"","note":"","count":0,"tags":[],"cards":[` +
		`{"id":"a","title":"","note":"","count":0},{"id":"b","title":"","note":"","count":0}]`
)

// savesInStory is the number of a document's last saves that a violation lists.
const savesInStory = 30

// record has two fields and a sum. The document is one, and so is each of its cards.
type record struct {
	ID    string `json:"id"`
	Title string `json:"title"`
	Note  string `json:"note"`
	Count int    `json:"count"`
}

type document struct {
	record
	*Order // nil unless the document is an order

	Tags  []string  `json:"tags"`
	Cards []*record `json:"cards"`
}

// parse returns an error unless a value has the structure of the history's documents.
func (h *History) parse(value string) (*document, error) {
	var d document
	isDocument := json.Unmarshal([]byte(value), &d) == nil && d.ID == "" && d.hasBothCards()
	if !isDocument || d.isOrder() != h.hasOrders {
		return nil, fmt.Errorf("no edits lead to %.300q", value)
	}
	return &d, nil
}

func (d *document) hasBothCards() bool {
	hasCard := func(id string) bool {
		return slices.ContainsFunc(d.Cards, func(r *record) bool { return r != nil && r.ID == id })
	}
	return len(d.Cards) == 2 && hasCard("a") && hasCard("b")
}

func (d *document) records() []*record { return append([]*record{&d.record}, d.Cards...) }

// fields returns the fields by their places, such as "a/title".
func (d *document) fields() map[string]*string {
	fields := map[string]*string{}
	for _, r := range d.records() {
		fields[r.ID+"/title"], fields[r.ID+"/note"] = &r.Title, &r.Note
	}
	for _, l := range d.permanentLines() {
		fields[l.ID+"/price"] = (*string)(&l.Price)
	}
	return fields
}

// sums returns the sums by their places, such as "a/count".
func (d *document) sums() map[string]*int {
	sums := map[string]*int{}
	for _, r := range d.records() {
		sums[r.ID+"/count"] = &r.Count
	}
	for _, l := range d.permanentLines() {
		sums[l.ID+"/qty"] = &l.Qty
	}
	return sums
}

// Author says who makes a save, and when.
type Author struct {
	// Person is empty for a client of a node, which has no name.
	Name, Person string
	Time         time.Time
	IsOffline    bool
}

// save is one change of a document.
type save struct {
	Author

	// place is empty unless the save has changed a field, from seen to value.
	place, seen, value string
	description        string
	// number counts the saves of all documents, from 1.
	number int
	// document is what was saved, and changesStatus tells whether the form had shown another status.
	document      *document
	changesStatus bool
}

// word returns a text that identifies the save.
func (s *save) word() string { return "v" + strconv.Itoa(s.number) }

func (s *save) setField(place, value string) {
	field := s.document.fields()[place]
	s.place, s.seen, s.value = place, *field, value
	*field = value
	s.description = fmt.Sprintf("changes %s from %q to %q", place, s.seen, value)
}

func (s *save) addToSum(place string, want *expected) {
	*s.document.sums()[place] += s.number
	want.sums[place] += s.number
	s.description = fmt.Sprintf("adds %d to %s", s.number, place)
}

// expected is what the saves of one document must lead to.
type expected struct {
	saves []save
	// numChecked is the number of saves at the last check, and fields has the values that it found.
	numChecked int
	fields     map[string]string
	sums       map[string]int
	tags       map[string]bool
	order      expectedOrder
}

func newExpected(initial *document) *expected {
	want := &expected{fields: map[string]string{}, sums: map[string]int{}, tags: map[string]bool{}, order: newExpectedOrder()}
	for place, field := range initial.fields() {
		want.fields[place] = *field
	}
	for place, sum := range initial.sums() {
		want.sums[place] = *sum
	}
	return want
}

// findings collects the violations in one value.
type findings []string

func (f *findings) add(format string, args ...any) { *f = append(*f, fmt.Sprintf(format, args...)) }

// History chooses the edits, and checks their results. It is not safe for concurrent use.
type History struct {
	documents                                  map[string]*expected
	numSaves, numContests, numOffline, numLost int
	hasOrders                                  bool
	orders                                     orderCounts
}

// NewHistory returns the history of some keys that have the value Initial.
func NewHistory(keys []string) *History { return newHistory(keys, Initial, false) }

func newHistory(keys []string, initial string, hasOrders bool) *History {
	h := &History{documents: map[string]*expected{}, hasOrders: hasOrders}
	d, err := h.parse(initial)
	if err != nil {
		panic("formcheck: the initial value is not a document")
	}
	for _, key := range keys {
		h.documents[key] = newExpected(d)
	}
	return h
}

// Edit changes the value that a form shows. The caller must save the result before the next call.
func (h *History) Edit(key, shown string, by Author, random *rand.Rand) (string, error) {
	return h.addSave(key, shown, by, func(s *save, want *expected) {
		if h.hasOrders && random.Float64() < orderEditChance {
			h.editOrder(s, want, random)
		} else {
			h.editDocument(s, want, random)
		}
	})
}

func (h *History) addSave(key, shown string, by Author, edit func(*save, *expected)) (string, error) {
	d, err := h.parse(shown)
	if err != nil {
		return "", err
	}
	h.numSaves++
	want, s := h.documents[key], save{Author: by, number: h.numSaves, document: d}
	edit(&s, want)
	if h.hasOrders {
		d.Total = d.sumOfLines()
	}
	want.saves = append(want.saves, s)
	value, err := json.Marshal(d)
	return string(value), err
}

func (h *History) editDocument(s *save, want *expected, random *rand.Rand) {
	d := s.document
	r := d.records()[random.IntN(len(d.records()))]
	switch draw := random.IntN(20); {
	case draw < 16 && h.hasOrders:
		// Orders get few such edits, which would rarely meet if they were spread over all fields.
		// Their counts stay 0, because the shop has no rule that would add them up.
		s.setField([]string{"/title", "a/note"}[draw%2], s.word())
	case draw < 13:
		s.setField(r.ID+[]string{"/title", "/note"}[draw%2], s.word())
	case draw < 16:
		s.addToSum(r.ID+"/count", want)
	case draw < 17:
		slices.Reverse(d.Cards)
		s.description = "moves a card"
	case draw < 19 && len(d.Tags) > 1:
		s.description = "removes the tag " + d.Tags[0]
		delete(want.tags, d.Tags[0])
		d.Tags = d.Tags[1:]
	default:
		d.Tags = append(d.Tags, s.word())
		want.tags[s.word()] = true
		s.description = "adds the tag " + s.word()
	}
}

// CheckRead returns the violations in the value that the client of a document's last save has read just after it.
// That value may lack the saves of others, but not what the form had shown.
func (h *History) CheckRead(key, value string) (violations []string) {
	return h.check(key, value, "just after its last save, ", func(d *document, want *expected, f *findings) {
		s := want.saves[len(want.saves)-1]
		if found := d.fields()[s.place]; found != nil && *found != s.value {
			f.add("%s is %q, but its latest change is %q", s.place, *found, s.value)
		}
		for place, saved := range s.document.sums() {
			if found := *d.sums()[place]; found < *saved || found > want.sums[place] {
				f.add("%s is %d, but %d was saved, and all additions give %d", place, found, *saved, want.sums[place])
			}
		}
		if h.hasOrders {
			h.checkReadOrder(d, &s, f)
		}
	})
}

// Check returns the violations in a document's value. All saves must have been delivered.
func (h *History) Check(key, value string) (violations []string) {
	return h.check(key, value, "", func(d *document, want *expected, f *findings) {
		for place, found := range d.fields() {
			if latest, isRight := h.checkField(want, place, *found); !isRight {
				f.add("%s is %q, but its latest change is %q", place, *found, latest)
			}
			want.fields[place] = *found
		}
		for place, found := range d.sums() {
			if *found != want.sums[place] {
				f.add("%s is %d, but its additions give %d", place, *found, want.sums[place])
			}
		}
		checkSet("tags", d.Tags, want.tags, f)
		if h.hasOrders {
			h.checkOrder(d, &want.order, f)
		}
		want.numChecked = len(want.saves)
	})
}

// check parses a value for inspect, and adds the document's last saves to each finding.
func (h *History) check(key, value, prefix string, inspect func(*document, *expected, *findings)) (violations []string) {
	var f findings
	want := h.documents[key]
	if d, err := h.parse(value); err != nil {
		f.add("%v", err)
	} else {
		inspect(d, want, &f)
	}
	for _, finding := range f {
		violations = append(violations, Table+"/"+key+": "+prefix+finding+want.story())
	}
	return violations
}

// checkSet checks that a list has each wanted element once, and no other.
func checkSet(name string, list []string, want map[string]bool, f *findings) {
	found, wanted := slices.Sorted(slices.Values(list)), slices.Sorted(maps.Keys(want))
	if !slices.Equal(found, wanted) {
		f.add("the %s are %v, but should be %v", name, found, wanted)
	}
}

// checkField counts a field's contest, if it had one since the last check.
func (h *History) checkField(want *expected, place, found string) (latest string, isRight bool) {
	last, isContested := save{value: want.fields[place]}, false
	for _, s := range want.saves[want.numChecked:] {
		if s.place == place {
			isContested = s.seen != last.value
			last = s
		}
	}
	if isContested {
		h.numContests++
	}
	if isContested && last.IsOffline {
		h.numOffline++
	}
	if found != last.value {
		h.numLost++
	}
	return last.value, found == last.value
}

func (e *expected) story() string {
	var b strings.Builder
	for _, s := range e.saves[max(len(e.saves)-savesInStory, 0):] {
		fmt.Fprintf(&b, "\n  %s %s %s", s.Time.UTC().Format("15:04:05.000"), s.Name, s.description)
		if s.IsOffline {
			b.WriteString(", offline")
		}
	}
	return b.String()
}

// CheckTotals returns an error if the run has had too few contests.
func (h *History) CheckTotals() (err error) {
	if h.numContests == 0 {
		err = errors.New("no field was contested")
	}
	if h.hasOrders {
		err = errors.Join(err, h.orders.checkCoverage(h.numSaves))
	}
	return err
}

// Counts returns the figures for a report.
func (h *History) Counts() map[string]int {
	counts := map[string]int{
		"saves": h.numSaves, "contests": h.numContests, "contests whose latest change was offline": h.numOffline,
		"fields without their latest change": h.numLost,
	}
	if h.hasOrders {
		maps.Copy(counts, h.orders.byName())
	}
	return counts
}

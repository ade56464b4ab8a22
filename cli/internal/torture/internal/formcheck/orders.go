package formcheck

// An order is a document with further members, which the plugin in testdata/shop merges: "shipped" beats "cancelled",
// quantities add up, notes are prose, and the total is the sum of the lines.
//
// Every save has the right total for its own lines, so every value that anybody sees must have it too. A person only
// ever advances the status that the form shows, so an order must end with the highest status that was saved. If that is
// "shipped" and the order is not, a merge has done it. To make room for new conflicts, orders are reopened while no other
// save is under way.
//
// Two lines are permanent. Their prices are fields, and their quantities are sums. The other lines are only added and
// removed, because an edit would win over a concurrent removal, and the result would depend on the order of the merges.

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
)

const (
	// InitialOrder is the first value of an order.
	InitialOrder = `{"status":"open","paid":false,"reopened":0,"notes":"","total":0,` +
		`"lines":[{"id":"x","qty":1,"price":0},{"id":"y","qty":1,"price":0}],` + documentMembers + `}`
	// BuiltInOrderRules has those of the shop's rules that json-merge can follow without the plugin.
	BuiltInOrderRules = `{"/notes":"prose","/lines/*/qty":"sum","/total":"newest"}`
)

// The statuses of an order.
const (
	open      = "open"
	cancelled = "cancelled"
	shipped   = "shipped"
)

const (
	// orderEditChance is the share of an order's edits that a plain document could not have.
	orderEditChance = 0.7
	// A run must have one such case in this many saves.
	savesPerLateCancellation = 300
	savesPerLineContest      = 20
)

// rank orders the statuses. It is -1 for any other text.
func rank(status string) int { return slices.Index([]string{open, cancelled, shipped}, status) }

// Order has the members that make a document an order. It is exported for package json.
type Order struct {
	Status string `json:"status"`
	Paid   bool   `json:"paid"`
	// Reopened is the number of times that the status and the payment were reset.
	Reopened int     `json:"reopened"`
	Notes    string  `json:"notes"`
	Lines    []*line `json:"lines"`
	Total    float64 `json:"total"`
}

type line struct {
	ID  string `json:"id"`
	Qty int    `json:"qty"`
	// Price is compared as text, because a rule must keep the digits of a number that it has not changed.
	Price json.Number `json:"price"`
}

func (l *line) isPermanent() bool { return l.ID == "x" || l.ID == "y" }

func (l *line) String() string { return fmt.Sprintf("%s:%d*%s", l.ID, l.Qty, l.Price) }

func (d *document) isOrder() bool {
	if d.Order == nil || slices.Contains(d.Lines, nil) {
		return false
	}
	permanent := d.permanentLines()
	return len(permanent) == 2 && permanent[0].ID != permanent[1].ID
}

func (d *document) permanentLines() []*line {
	if d.Order == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(d.Lines), func(l *line) bool { return !l.isPermanent() })
}

// addedLines returns the other lines as texts.
func (o *Order) addedLines() (texts []string) {
	for _, l := range o.Lines {
		if !l.isPermanent() {
			texts = append(texts, l.String())
		}
	}
	return texts
}

// sumOfLines adds up whole cents, so its result is the float64 that is closest to the exact sum.
func (o *Order) sumOfLines() float64 {
	cents := 0
	for _, l := range o.Lines {
		price, _ := l.Price.Float64() // a missing price counts as 0, and fails another check
		cents += l.Qty * int(math.Round(100*price))
	}
	return float64(cents) / 100
}

// price returns a price that identifies the save.
func (s *save) price() string { return fmt.Sprintf("%d.%02d", s.number/100, s.number%100) }

// expectedOrder is what the saves must lead to in the members that are neither fields nor sums.
type expectedOrder struct {
	status            string
	paid              bool
	reopened          int
	words, addedLines map[string]bool
}

func newExpectedOrder() expectedOrder {
	return expectedOrder{status: open, words: map[string]bool{}, addedLines: map[string]bool{}}
}

// NewOrderHistory returns the history of some keys that have the value InitialOrder.
func NewOrderHistory(keys []string) *History { return newHistory(keys, InitialOrder, true) }

// Reopen is an Edit that makes an order open and unpaid. All other saves must have been delivered before it, and it must
// reach all clients before the order's next save. A form that stays open meanwhile is not affected.
func (h *History) Reopen(key, shown string, by Author) (string, error) {
	return h.addSave(key, shown, by, func(s *save, want *expected) {
		s.document.Status, want.order.status = open, open
		s.document.Paid, want.order.paid = false, false
		s.document.Reopened++
		want.order.reopened++
		s.description = "reopens the order"
		h.orders.reopenings++
	})
}

func (h *History) editOrder(s *save, want *expected, random *rand.Rand) {
	d := s.document
	// An order is shipped only once, because a second shipment would hide that a merge has lost the first.
	mayShip := d.Status != shipped && want.order.status != shipped
	switch draw := random.IntN(20); {
	case draw < 4 && d.Status == open:
		h.setStatus(s, &want.order, cancelled)
	case draw >= 4 && draw < 8 && mayShip:
		h.setStatus(s, &want.order, shipped)
	case draw == 8 && !d.Paid:
		d.Paid, want.order.paid = true, true
		s.description = "marks the order as paid"
	case draw == 9, draw == 10:
		d.Notes += s.word() + " "
		want.order.words[s.word()] = true
		s.description = "adds " + s.word() + " to the notes"
	default:
		if want.hasLinesUnseenBy(d) {
			h.orders.lineContests.add(s.Author)
		}
		editLines(s, want, random)
	}
}

func (h *History) setStatus(s *save, want *expectedOrder, status string) {
	d := s.document
	switch {
	case status == cancelled && want.status == shipped:
		h.orders.lateCancellations.add(s.Author)
	case status == shipped && want.status == cancelled && d.Status == open:
		h.orders.lateShipments.add(s.Author)
	}
	s.description = fmt.Sprintf("changes the status from %s to %s", d.Status, status)
	s.changesStatus = true
	d.Status = status
	if rank(status) > rank(want.status) {
		want.status = status
	}
}

// hasLinesUnseenBy reports whether a form lacks a change of a quantity, or the addition or removal of a line.
func (e *expected) hasLinesUnseenBy(d *document) bool {
	var differences findings
	checkSet("lines", d.addedLines(), e.order.addedLines, &differences)
	hasOldQuantity := slices.ContainsFunc(d.permanentLines(), func(l *line) bool { return l.Qty != e.sums[l.ID+"/qty"] })
	return hasOldQuantity || len(differences) > 0
}

func editLines(s *save, want *expected, random *rand.Rand) {
	d := s.document
	id := d.permanentLines()[random.IntN(2)].ID
	removable := slices.IndexFunc(d.Lines, func(l *line) bool { return !l.isPermanent() })
	switch draw := random.IntN(10); {
	case draw < 3:
		s.addToSum(id+"/qty", want)
	case draw < 6:
		s.setField(id+"/price", s.price())
	case draw < 8 && removable >= 0:
		s.description = "removes the line " + d.Lines[removable].String()
		delete(want.order.addedLines, d.Lines[removable].String())
		d.Lines = slices.Delete(d.Lines, removable, removable+1)
	default:
		added := &line{ID: s.word(), Qty: 1 + s.number%3, Price: json.Number(s.price())}
		d.Lines = append(d.Lines, added)
		want.order.addedLines[added.String()] = true
		s.description = "adds the line " + added.String()
	}
}

// checkReadOrder checks an order that was read just after a save.
func (h *History) checkReadOrder(d *document, s *save, f *findings) {
	h.checkTotal(d, f)
	saved := s.document
	// An old form may still show the status from before the order was reopened.
	hasCurrentStatus := s.changesStatus || saved.Reopened == d.Reopened
	if hasCurrentStatus && rank(d.Status) < rank(saved.Status) {
		h.orders.wrongStatuses++
		f.add("the status is %s, but %s was saved", d.Status, saved.Status)
	}
}

// checkOrder checks an order whose saves have all been delivered.
func (h *History) checkOrder(d *document, want *expectedOrder, f *findings) {
	h.checkTotal(d, f)
	if d.Status != want.status {
		h.orders.wrongStatuses++
		f.add("the status is %s, but should be %s", d.Status, want.status)
	}
	if d.Paid != want.paid {
		f.add("paid is %t, but should be %t", d.Paid, want.paid)
	}
	if d.Reopened != want.reopened {
		f.add("reopened is %d, but should be %d", d.Reopened, want.reopened)
	}
	checkSet("words of the notes", strings.Fields(d.Notes), want.words, f)
	checkSet("added lines", d.addedLines(), want.addedLines, f)
}

func (h *History) checkTotal(d *document, f *findings) {
	h.orders.totals++
	if sum := d.sumOfLines(); d.Total != sum {
		h.orders.wrongTotals++
		f.add("the total is %v, but the lines %v give %.2f", d.Total, d.Lines, sum)
	}
}

// orderCounts has the figures of a run with orders.
type orderCounts struct {
	// These count the saves whose form lacked an earlier shipment, cancellation, or change of the lines. Late
	// cancellations matter most, because json-merge alone would let them win.
	lateCancellations, lateShipments, lineContests saveCount

	reopenings, totals, wrongTotals, wrongStatuses int
}

// saveCount counts some saves, and those of them that were made offline.
type saveCount struct{ all, offline int }

func (c *saveCount) add(by Author) {
	c.all++
	if by.IsOffline {
		c.offline++
	}
}

// checkCoverage returns an error if the conflicts that need the shop's rules were too rare to prove anything.
func (c *orderCounts) checkCoverage(numSaves int) error {
	numEdits := numSaves - c.reopenings
	require := func(what string, count saveCount, savesPerCase int) error {
		if count.all*savesPerCase >= numEdits && count.offline > 0 {
			return nil
		}
		return fmt.Errorf("%d saves had only %d %s, %d of them offline: a run needs one in %d saves, and one offline",
			numEdits, count.all, what, count.offline, savesPerCase)
	}
	return errors.Join(
		require("cancellations after an unseen shipment", c.lateCancellations, savesPerLateCancellation),
		require("concurrent changes of lines", c.lineContests, savesPerLineContest),
	)
}

func (c *orderCounts) byName() map[string]int {
	return map[string]int{
		"orders: cancellations after an unseen shipment":          c.lateCancellations.all,
		"orders: cancellations after an unseen shipment, offline": c.lateCancellations.offline,
		"orders: shipments after an unseen cancellation":          c.lateShipments.all,
		"orders: concurrent changes of lines":                     c.lineContests.all,
		"orders: concurrent changes of lines, offline":            c.lineContests.offline,
		"orders: saves that reopen":                               c.reopenings,
		"orders: totals checked":                                  c.totals,
		"orders: wrong totals":                                    c.wrongTotals,
		"orders: wrong statuses":                                  c.wrongStatuses,
	}
}

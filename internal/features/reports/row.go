package reports

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/internal/model/overlap"
	"github.com/kvnode/kvnode/kv"
)

const (
	// maxValueBytes bounds each value of a report.
	maxValueBytes = 256 << 10
	// rowBytes is about the memory of a row without its report, and reportBytes that of an empty report.
	rowBytes, reportBytes = 256, 384
	// erasureID is the ID of the row that says when its person was erased. That time is its Order.
	erasureID = "erased"
)

// Row is the state of one place for one person. It is immutable. Times are in Unix milliseconds.
type Row struct {
	// Person and ID are hashes, so a row without a report has nothing that could need erasing.
	Person string `cbor:"1,keyasint"`
	ID     string `cbor:"2,keyasint"`
	// Found is when a node accepted the newest write of the merge. The row's age counts from then.
	Found int64 `cbor:"3,keyasint"`
	Order int64 `cbor:"4,keyasint"`
	Seen  int64 `cbor:"5,keyasint,omitempty"`
	// SeenDigest is the digest of the report that was dismissed.
	SeenDigest uint64 `cbor:"6,keyasint,omitempty"`
	// SeenLoss is zero unless that report was of a loss against a removal.
	SeenLoss loss `cbor:"8,keyasint,omitzero"`
	// Report is nil once it is dismissed.
	Report *Report `cbor:"7,keyasint,omitempty"`
}

// Report has what a kv.OverlapReport has.
type Report struct {
	Source  `cbor:"1,keyasint"`
	Place   []byte            `cbor:"2,keyasint"`
	Pointer string            `cbor:"3,keyasint"`
	Outcome kv.OverlapOutcome `cbor:"4,keyasint"`
	Base    []byte            `cbor:"5,keyasint,omitempty"`
	Loser   Side              `cbor:"6,keyasint"`
	Winner  Side              `cbor:"7,keyasint"`
	IsText  bool              `cbor:"8,keyasint,omitempty"`
	IsCut   bool              `cbor:"9,keyasint,omitempty"`
	// Since is the time of the person's first edit that the report covers.
	Since int64 `cbor:"10,keyasint"`
	// Digest is the same for each attempt at the person's edit, although those have different times.
	Digest        uint64 `cbor:"11,keyasint"`
	HasRepeatedID bool   `cbor:"12,keyasint,omitempty"`
	// IsSeparate says that the report has a row beside that of its place; see removals.go.
	IsSeparate bool `cbor:"13,keyasint,omitempty"`
}

// Source is the merge that a report is about.
type Source struct {
	Table string `cbor:"1,keyasint"`
	Epoch uint64 `cbor:"2,keyasint"`
	Key   []byte `cbor:"3,keyasint"`
	// Created is the creation time of the key's value, by which an erasure applies.
	Created  int64  `cbor:"4,keyasint,omitempty"`
	Conflict string `cbor:"5,keyasint"`
	// IsInMemory says that the table is, so its values must stay off the disk.
	IsInMemory bool `cbor:"6,keyasint,omitempty"`
	// Expires is when the key was due to expire, or 0.
	Expires int64 `cbor:"7,keyasint,omitempty"`
	// Shape is that of the plugin, to which the merge has upgraded its values, or 0.
	Shape int `cbor:"8,keyasint,omitempty"`
}

// Side is a kv.OverlapSide.
type Side struct {
	User      string `cbor:"1,keyasint,omitempty"`
	Device    string `cbor:"2,keyasint,omitempty"`
	Time      int64  `cbor:"3,keyasint,omitempty"`
	Value     []byte `cbor:"4,keyasint,omitempty"`
	IsRemoved bool   `cbor:"5,keyasint,omitempty"`
	MovedTo   []byte `cbor:"6,keyasint,omitempty"`
}

// Writer is a person who has made a change, with its time. The zero Writer is not known.
type Writer struct {
	kv.Person
	Time time.Time
}

func hashOf(parts ...string) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q", parts))
	return base64.RawURLEncoding.EncodeToString(sum[:16])
}

func hashOfPerson(p kv.Person) string {
	if p.User != "" {
		return hashOf(p.User)
	}
	return hashOf("", p.Device)
}

// RowsOf returns the rows for a contest. writers has those of each side, the newest first, and may have none for one.
func RowsOf(from Source, found time.Time, c *overlap.Contest, writers [][]Writer) (rows []Row) {
	add := func(own Writer, outcome kv.OverlapOutcome, loser, winner Side) {
		if own.Person == (kv.Person{}) {
			return
		}
		r := newReport(from, c, loser, winner)
		r.Outcome, r.Since = outcome, own.Time.UnixMilli()
		if c.IsMerged {
			r.Outcome = kv.OverlapMerged
		}
		other, order := &loser, 2*r.Since
		if outcome == kv.OverlapLost {
			other, order = &winner, order+1
		}
		r.Digest = r.digest(other.Time)
		rows = append(rows, Row{Person: hashOfPerson(own.Person), ID: idOf(from, c, other), Found: found.UnixMilli(), Order: order, Report: r})
	}
	newestOf := func(side int) Writer {
		return append(slices.Clip(writers[side]), Writer{})[0]
	}
	winning := newestOf(c.Winner)
	winner := sideOf(c, c.Winner, winning)
	for i, s := range c.Sides {
		if i == c.Winner || !s.HasChanged && len(c.Sides) > 2 {
			continue
		}
		for _, w := range writers[i] {
			add(w, kv.OverlapLost, sideOf(c, i, w), winner)
		}
		// Anna's phone has won against her laptop. She has one row for the place, which must say that a change is lost.
		if losing := newestOf(i); losing.Person != winning.Person {
			add(winning, kv.OverlapWon, sideOf(c, i, losing), winner)
		}
	}
	return rows
}

// idOf returns the ID of a row for a contest with the other side. A row is shown only once for each edit of its person, so
// where one edit can lose in parts, each loss needs a row of its own.
func idOf(from Source, c *overlap.Contest, other *Side) string {
	ofPlace := hashOf(from.Table, string(from.Key), c.Name)
	switch {
	case c.Sides[c.Winner].Value == nil:
		// Anna votes for a card and moves it, loses the move, and dismisses that. Carl then removes the card with her vote.
		return idOfRemoval(ofPlace)
	case c.IsMerged:
		// Anna changes two words of a text. One loses against Ben's, and later the other against Carl's.
		return hashOf(ofPlace, other.User, other.Device)
	}
	return ofPlace
}

func idOfRemoval(ofPlace string) string { return hashOf(ofPlace, "removed") }

// digest leaves out the time of the person's own edit.
func (r *Report) digest(timeOfOther int64) uint64 {
	parts := fmt.Appendf(nil, "%s %d", r.Outcome, timeOfOther)
	for _, value := range [][]byte{r.Loser.Value, r.Loser.MovedTo, r.Winner.Value, r.Winner.MovedTo} {
		parts = binary.BigEndian.AppendUint64(parts, xxh3.Hash(value))
	}
	return xxh3.Hash(parts)
}

func sideOf(c *overlap.Contest, index int, w Writer) Side {
	s := &c.Sides[index]
	side := Side{User: w.User, Device: w.Device, Value: s.Value, IsRemoved: s.Value == nil}
	if !w.Time.IsZero() {
		side.Time = w.Time.UnixMilli()
	}
	if s.MovedTo != nil {
		side.MovedTo = s.MovedTo.JSON()
	}
	return side
}

// newReport copies the values, as JSON.
func newReport(from Source, c *overlap.Contest, loser, winner Side) *Report {
	r := &Report{Source: from, Place: c.Place.JSON(), Pointer: c.Pointer, Base: c.Base, Loser: loser, Winner: winner}
	r.IsText, r.HasRepeatedID = c.IsText, c.HasRepeatedID
	values := []*[]byte{&r.Base, &r.Loser.Value, &r.Winner.Value}
	for _, v := range values {
		r.IsCut = r.IsCut || len(*v) > maxValueBytes || !utf8.Valid(*v)
	}
	for _, v := range values {
		switch {
		case *v == nil, r.IsCut:
			*v = nil
		case r.IsText:
			*v, _ = json.Marshal(string(*v)) //nolint:errchkjson // a string always has an encoding
		default:
			*v = bytes.Clone(*v)
		}
	}
	return r
}

func (r *Row) size() int64 {
	p := r.Report
	if p == nil {
		return rowBytes
	}
	return int64(rowBytes + reportBytes + len(p.Table) + len(p.Key) + len(p.Place) + len(p.Pointer) + len(p.Base) + p.Loser.size() + p.Winner.size())
}

func (s *Side) size() int { return len(s.User) + len(s.Device) + len(s.Value) + len(s.MovedTo) }

// join returns what a store keeps of its row and another version of that. It equals kept if that has nothing new.
func join(kept, other Row) Row {
	out, lower := kept, other
	if other.outranks(&kept) {
		out, lower = other, kept
	}
	if lower.Order < out.Order {
		out.Report = out.Report.continuing(lower.Report)
	}
	seen := kept
	if cmp.Or(cmp.Compare(other.Seen, kept.Seen), cmp.Compare(other.SeenDigest, kept.SeenDigest)) > 0 {
		seen = other
	}
	out.Seen, out.SeenDigest, out.SeenLoss = seen.Seen, seen.SeenDigest, seen.SeenLoss
	// A save that was sent to both sides of a network split has two times. It may be dismissed under the earlier one.
	if out.Report == nil || out.Order <= out.Seen || out.Report.Digest == out.SeenDigest {
		out.Report = nil
		out.Seen = max(out.Seen, out.Order)
	}
	return out
}

// outranks prefers, of equal orders, the report that covers more edits, and that of a table's later epoch. Ben's one
// removal may win against several edits of Anna's, so then it prefers the latest of those.
func (r *Row) outranks(o *Row) bool {
	if r.Order != o.Order || r.Report == nil || o.Report == nil {
		return r.Order > o.Order
	}
	a, b := r.Report, o.Report
	return cmp.Or(cmp.Compare(a.Epoch, b.Epoch), cmp.Compare(b.Since, a.Since), cmp.Compare(a.Loser.Time, b.Loser.Time)) > 0
}

// continuing joins the reports of two lost edits of which the second was based on the first. Anna votes for a card that
// Ben has removed, and then writes in it. With the base of her second edit, she could restore only the text.
func (r *Report) continuing(earlier *Report) *Report {
	areLost := r != nil && earlier != nil && r.Outcome == kv.OverlapLost && earlier.Outcome == kv.OverlapLost
	areComparable := areLost && !r.IsCut && !earlier.IsCut && r.Shape == earlier.Shape
	if !areComparable || earlier.Since >= r.Since || !bytes.Equal(r.Base, earlier.Loser.Value) {
		return r
	}
	joined := *r
	joined.Base, joined.Since = earlier.Base, earlier.Since
	return &joined
}

// withoutErased leaves out the names of the sides whose people have been erased since. r may be nil.
func (r *Report) withoutErased(isErased func(*Side) bool) *Report {
	if r == nil || !isErased(&r.Loser) && !isErased(&r.Winner) {
		return r
	}
	out := *r
	for _, s := range []*Side{&out.Loser, &out.Winner} {
		if isErased(s) {
			s.User, s.Device = "", ""
		}
	}
	return &out
}

// Public converts a row that has a report. The result shares its values with the row.
func (r *Row) Public() kv.OverlapReport {
	p := r.Report
	return kv.OverlapReport{
		ID: r.ID, Order: r.Order, Table: p.Table, Key: string(p.Key), Place: p.Place, Pointer: p.Pointer, Outcome: p.Outcome,
		Base: p.Base, Loser: p.Loser.public(), Winner: p.Winner.public(), Text: p.IsText, Cut: p.IsCut, Conflict: p.Conflict,
		RepeatedID: p.HasRepeatedID, Shape: p.Shape,
	}
}

func (s *Side) public() kv.OverlapSide {
	out := kv.OverlapSide{User: s.User, Device: s.Device, Value: s.Value, Removed: s.IsRemoved, MovedTo: s.MovedTo}
	if s.Time != 0 {
		out.Time = time.UnixMilli(s.Time).UTC()
	}
	return out
}

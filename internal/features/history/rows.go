package history

// A grouped listing has one row for each person's stretch of typing. Two people who type at once alternate in the history,
// so a row continues across the edits of others, if its author has paused only briefly.
//
// A page lists the rows that begin on it, and each of them whole. It therefore reads on beyond its end. The next page looks
// back from its cursor, to recognize the edits that belong to those rows.

import (
	"cmp"
	"encoding/base64"
	"encoding/binary"
	"iter"
	"slices"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/kv"
)

const (
	// maxInterleavedPause is maxPause for two edits between which someone else has edited.
	maxInterleavedPause = time.Minute
	personBytes         = 8
)

// person is a hash of a user and a device.
type person uint64

func personOf(h *Head) person { return person(xxh3.HashString(h.User + "\x00" + h.Device)) }

// row is a series of one person's edits, which a grouped listing shows as one item.
type row struct {
	newest, oldest Head
	// isInterleaved says that edits of others lie between them.
	isInterleaved bool
	// isListed says that the row is on the present page, at index.
	isListed bool
	index    int
}

// rows assigns a key's edits to rows. It must get them newest first.
type rows struct {
	// mayInterleave lets a row continue across the edits of others.
	mayInterleave bool
	// open has the latest row of each person, and previous is that of the previous edit.
	open     map[person]*row
	previous *row
}

func newRows(mayInterleave bool) *rows {
	return &rows{mayInterleave: mayInterleave, open: map[person]*row{}}
}

// add returns the row of an edit.
func (all *rows) add(h *Head) (_ *row, isNew bool) {
	if h.Kind != Changed || wentBack.isOn(h.ID) {
		clear(all.open) // no row continues across a delete, a creation or a return to an earlier version
	}
	r := all.open[personOf(h)]
	isNew = r == nil || !all.canJoin(r, h)
	if isNew {
		r = &row{newest: *h}
		all.open[personOf(h)] = r
	} else if r != all.previous {
		r.isInterleaved = true
	}
	r.oldest = *h
	all.previous = r
	return r, isNew
}

func (all *rows) canJoin(r *row, h *Head) bool {
	isAdjacent := r == all.previous
	return h.continues(&r.oldest) && (isAdjacent || all.mayInterleave && isWithinInterleavedPause(&r.oldest, h))
}

func isWithinInterleavedPause(newer, older *Head) bool {
	return newer.Time.Time().Sub(older.Time.Time()) <= maxInterleavedPause
}

// firstGroup returns the edits in the row of the first one, in the order of their acceptance. It reads only as far as that
// row can continue.
func firstGroup[T any](k *keyHistory, bulkUndos spans, newestFirst iter.Seq[T], headOf func(T) *Head) (group []T) {
	all := newRows(true)
	var first *row
	k.b.withLookups(func() {
		for edit := range newestFirst {
			h := headOf(edit)
			k.markUndone(h, bulkUndos)
			r, _ := all.add(h)
			first = cmp.Or(first, r)
			if r == first {
				group = append(group, edit)
			} else if !isWithinInterleavedPause(&first.oldest, h) {
				break
			}
		}
	})
	slices.SortFunc(group, func(a, b T) int { return cmp.Compare(headOf(a).Accepted, headOf(b).Accepted) })
	return group
}

// listCursor is kv.HistoryQuery.After. That of an interleaved row also names its person, whose edits alone it lists.
type listCursor struct {
	after *Position
	only  person
}

func parseListCursor(text string) (c listCursor, _ error) {
	encoded, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || !slices.Contains([]int{0, positionBytes, positionBytes + personBytes}, len(encoded)) {
		return c, errBadCursor
	}
	if len(encoded) > 0 {
		c.after = new(positionAtEnd(encoded[:positionBytes]))
	}
	if len(encoded) > positionBytes {
		c.only = person(binary.BigEndian.Uint64(encoded[positionBytes:]))
	}
	return c, nil
}

func (c listCursor) String() string {
	switch {
	case c.after == nil:
		return ""
	case c.only == 0:
		return cursorOf(c.after.encode())
	}
	return cursorOf(binary.BigEndian.AppendUint64(c.after.encode(), uint64(c.only)))
}

// listing builds a page of edits.
type listing struct {
	cursor listCursor
	limit  int
	// rows is nil if each edit is listed singly.
	rows  *rows
	edits []kv.Edit
	// lastListed is the oldest edit on the page so far, and lastRead the oldest that has been read.
	lastListed Head
	lastRead   Position
	// end is set once an edit has not fitted, and is where the next page begins.
	end *Position
	// lastAccepted is the latest time at which a node has accepted one of the edits that have been read.
	lastAccepted clock.Timestamp
	// numSkipped counts the edits that have been read, but are not on the page.
	numSkipped int
}

// start returns the encoded position after which the members must be asked.
func (l *listing) start() []byte {
	switch after := l.cursor.after; {
	case after == nil:
		return nil
	case l.rows == nil || !l.rows.mayInterleave:
		return after.encode()
	default:
		return Position{Time: clock.TimestampOf(after.Time.Time().Add(maxInterleavedPause + time.Millisecond))}.encode()
	}
}

// add takes older edits, and reports whether the page is complete.
func (l *listing) add(heads []Head) (isComplete bool) {
	for i := range heads {
		h := &heads[i]
		l.lastAccepted = max(l.lastAccepted, h.Accepted)
		switch {
		case l.cursor.only != 0 && personOf(h) != l.cursor.only:
			l.numSkipped++
		case l.rows != nil:
			if l.addToRow(h) {
				return true
			}
		case !l.maybeList(h):
			return true
		}
		l.lastRead = h.Position
	}
	return false
}

// maybeList gives an edit its own item, and reports whether there was room.
func (l *listing) maybeList(h *Head) bool {
	if len(l.edits) < l.limit {
		l.edits = append(l.edits, h.public())
		l.lastListed = *h
		return true
	}
	if l.end == nil {
		l.end = new(l.lastRead)
	}
	return false
}

// addToRow reports whether the page is complete.
func (l *listing) addToRow(h *Head) (isComplete bool) {
	isOfEarlierPage := l.cursor.after != nil && h.compare(*l.cursor.after) <= 0
	if !isOfEarlierPage && len(l.edits) == 0 {
		delete(l.rows.open, personOf(h)) // a page begins with a row, even if the client's cursor lies within one
	}
	r, isNew := l.rows.add(h)
	switch {
	case isOfEarlierPage:
		// It only tells which rows that page has listed.
	case r.isListed:
		l.join(r, h)
		return false
	case isNew && l.maybeList(h):
		r.isListed, r.index = true, len(l.edits)-1
		return false
	}
	l.numSkipped++
	mayContinueListedRow := l.rows.mayInterleave && isWithinInterleavedPause(&l.lastListed, h)
	return l.end != nil && !mayContinueListedRow
}

func (l *listing) join(r *row, h *Head) {
	newest, rest := &l.edits[r.index], listCursor{after: &r.newest.Position}
	if newest.Group == nil {
		newest.Group = &kv.EditGroup{Count: 1}
	}
	if r.isInterleaved {
		rest.only = personOf(h)
	}
	*newest.Group = kv.EditGroup{
		Count: newest.Group.Count + 1, FirstID: h.ID.String(), FirstTime: h.Time.Time(), After: rest.String(), Interleaved: r.isInterleaved,
	}
	for _, place := range h.asSent().Places {
		(*places)(&newest.Places).add(place)
	}
	l.lastListed = *h
}

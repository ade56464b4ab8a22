package reports

import (
	"maps"
	"slices"
	"time"
)

const (
	// pageBytes is the size at which a page takes no more rows.
	pageBytes = 64 << 10
	// A page is repeated after firstRetry, and then after twice as long each time, up to lastRetry.
	firstRetry, lastRetry = 2 * time.Second, time.Minute
)

// Page has the next rows for a member. That adds them to its store, and confirms Last.
type Page[M comparable] struct {
	To   M
	Rows []Row
	Last int64
}

// Sender passes the rows of a store to the members, of which each incarnation has another M. It is a pure state machine,
// and the zero Sender is ready.
type Sender[M comparable] struct {
	members map[M]progress
}

type progress struct {
	// confirmed is the number of the last change that the member has.
	confirmed int64
	// pause is 0 unless a page is unconfirmed, and sent is when that was last sent.
	pause time.Duration
	sent  time.Time
}

// Due returns the pages to send now to the connected members. It forgets all others.
func (s *Sender[M]) Due(store *Store, connected []M, now time.Time) (pages []Page[M]) {
	if s.members == nil {
		s.members = map[M]progress{}
	}
	maps.DeleteFunc(s.members, func(m M, _ progress) bool { return !slices.Contains(connected, m) })
	for _, m := range connected {
		p, version := s.members[m], store.Version()
		if p.confirmed == version || now.Sub(p.sent) < p.pause {
			continue
		}
		page := Page[M]{To: m}
		for _, r := range store.after(p.confirmed, pageBytes) {
			page.Rows = append(page.Rows, r.Row)
			page.Last = r.number
		}
		if page.Rows == nil { // the last changes have been removed since
			s.members[m] = progress{confirmed: version}
			continue
		}
		s.members[m] = progress{confirmed: p.confirmed, pause: min(max(2*p.pause, firstRetry), lastRetry), sent: now}
		pages = append(pages, page)
	}
	return pages
}

// Confirm notes that a member has a page.
func (s *Sender[M]) Confirm(m M, last int64) {
	if p, isConnected := s.members[m]; isConnected && last > p.confirmed {
		s.members[m] = progress{confirmed: last}
	}
}

package merge

import (
	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/model/erasure"
)

// A client creates a key and gets no answer. The key is erased, and the client repeats its write. The answer must then
// have the creation time of the erased value, so that the client's next edit is refused. The value and its record are gone,
// and the clocks may have been set meanwhile. So the ID log has that time as well.
//
// It is the counter of a second entry, under the complement of the ID, and 0 if it is unknown. A value that was created
// erasure.LongAgo, as nearly all are, needs no such entry.

// complement returns the ID under which the log has a write's creation time.
func (id ID) complement() ID {
	for i := range id {
		id[i] = ^id[i]
	}
	return id
}

// addRecord logs the ID of a write.
func (l *idLog) addRecord(r *Record) {
	created := erasure.LongAgo
	if mayCreateKey := r.Base.Kind != Present; mayCreateKey {
		created = ProvenanceOf(r.Version).Created()
	}
	l.addCreated(r.ID, r.Dot, created)
}

func (l *idLog) addCreated(id ID, d clock.Dot, created erasure.Time) {
	isNew := l.add(id, d)
	if isNew && created != erasure.LongAgo {
		l.add(id.complement(), clock.Dot{Actor: d.Actor, Counter: uint64(created)})
	}
}

// LoggedCreation returns the creation time of the value with which the attempt d at a write has created its key, or 0
// if that is unknown.
func (s *Store) LoggedCreation(id ID, d clock.Dot) erasure.Time {
	if logged, isLogged := s.ids.dots[id]; !isLogged || logged != d {
		return 0
	}
	if entry, ok := s.ids.dots[id.complement()]; ok {
		return erasure.Time(entry.Counter)
	}
	return erasure.LongAgo
}

package merge

import (
	"slices"

	"github.com/kvnode/kvnode/clock"
)

// The ID log makes a repeated write count once.
//
// It has the ID of each write whose record has passed through this node. A write whose ID is there is not
// applied again. If the ID is not there, that proves something only if the log is complete, so the log notes
// its last gap. A write that may be a repetition is applied only if one of these is true:
//
//   - The key still has a version that the client has read. An earlier attempt would have replaced it.
//   - The log is complete since this node replaced such a version.
//   - The log is complete since the first attempt. A write that does not say when that was is taken to be
//     at most RepeatWindow old.
//   - The logs of the members together cover that time (id_search.go).
//
// An earlier attempt that arrives later is a duplicate, which a plan applies only once.
//
// Times are milliseconds on the caller's clock, which never goes backwards and starts at 0 with the process.
// A table on disk stores its log (id_log_disk.go), and what it had before the start has negative times.

// RepeatWindow is the time in milliseconds within which a repetition is recognized or refused, even if it is
// not marked as one.
const RepeatWindow = 10 * 60 * 1000

// retryDelay is how long a repetition may have taken to get here.
const retryDelay = 1000

// idLog is that log for one partition.
type idLog struct {
	dots  map[ID]clock.Dot
	queue timedQueue[ID]
	now   int64
	// missed is the last gap of any kind.
	missed gap
	// dropped is the last gap in which the log has lost IDs that it had, so that even this node's own writes may be missing.
	dropped gap
	// anonymous is the last gap that may concern an actor which has left the clocks.
	anonymous gap
	// aged is the last gap that ForgetIDs has made. It is not stored.
	aged gap
	// overwrittenAtGap counts the versions that had been replaced before the last gap of any other kind. It is not stored.
	overwrittenAtGap uint64
	// authors are this node's earlier actors, each with the last of its writes that the log has seen.
	authors  Vector
	searches map[ID]*search
	disk     storedIDs
}

// size is that of an ID in the queue and in the map.
func (ID) size() int64 { return 80 }

// gap says that the IDs of writes which arrived up to some time may be missing. The zero gap means that none is.
type gap struct {
	state gapState
	until int64
}

// gapState is stored on disk.
type gapState uint8

const (
	noGap gapState = iota
	// newGap gets its time from the next call of ForgetIDs, so that it is never taken for older than it is.
	newGap
	datedGap
)

// isBefore reports whether the gap concerns no write that has arrived at or after the given time.
func (g gap) isBefore(time int64) bool {
	return g.state == noGap || g.state == datedGap && g.until < time
}

// extend makes the gap include another.
func (g *gap) extend(o gap) {
	endsLater := o.state == datedGap && g.isBefore(o.until)
	if o.state == newGap || endsLater {
		*g = o
	}
}

func (l *idLog) add(id ID, d clock.Dot) (isNew bool) {
	if id == (ID{}) {
		return false
	}
	if _, known := l.dots[id]; known {
		return false
	}
	if l.dots == nil {
		l.dots = map[ID]clock.Dot{}
	}
	l.dots[id] = d
	l.queue.push(id)
	l.disk.numUnstored++
	return true
}

// NoteGap records that writes have arrived without their records, and so without their IDs.
func (s *Store) NoteGap() {
	s.numGaps++
	l := &s.ids
	l.missed, l.overwrittenAtGap, l.searches = gap{state: newGap}, s.overwritten.numPushed, nil
	l.disk.isHeaderStale = true
}

// NoteLostIDs records that the replica has writes, perhaps even of this node, whose IDs it does not know.
func (s *Store) NoteLostIDs() {
	s.NoteGap()
	s.ids.dropped, s.ids.anonymous = s.ids.missed, s.ids.missed
}

// NoteUnknownAuthors records that the gaps so far may concern actors that the clock does not name. That is so
// if the replica was copied from a member, which may have retired them beforehand.
func (s *Store) NoteUnknownAuthors() {
	l := &s.ids
	if l.anonymous != l.missed {
		l.anonymous, l.disk.isHeaderStale = l.missed, true
	}
}

// NoteAuthor records that this node has written under an actor.
func (s *Store) NoteAuthor(a clock.Actor) {
	if l := &s.ids; l.authors.Get(a) == 0 {
		l.authors, l.disk.isHeaderStale = append(l.authors, clock.Dot{Actor: a, Counter: allWrites}), true
	}
}

// allWrites is the counter of an author that has not been interrupted by a crash.
const allWrites = 1<<63 - 1

// retireAuthor is called when an actor leaves the clocks.
func (s *Store) retireAuthor(a clock.Actor) {
	s.NoteUnknownAuthors()
	s.ids.authors = slices.DeleteFunc(s.ids.authors, func(d clock.Dot) bool { return d.Actor == a })
}

// FindAttempt returns the dot of an earlier attempt at a write, or the zero Dot if none is known.
func (s *Store) FindAttempt(key string, id ID) clock.Dot {
	if id == (ID{}) {
		return clock.Dot{}
	}
	if r := s.histories[key].withID(id); r != nil {
		return r.Dot
	}
	return s.ids.dots[id]
}

// CheckAttempt is called for a write of which FindAttempt knows no earlier attempt. It returns ErrUndecidable if
// the key may contain one all the same.
func (s *Store) CheckAttempt(k *Key, e Edit, seen clock.Context) error {
	// That the key still has what the client has read proves nothing if that comes from an outdated disk.
	editsOutdatedVersions := len(e.Parents) > 0 && s.outdated.coversAll(e.Parents)
	// A proxy sends a put again without saying so. The first attempt has replaced what the client had read, but
	// this node got the result without its ID. The repetition would become a sibling, and count twice.
	needsProof := e.RetryAge > 0 || e.IsUnmarked && (editsOutdatedVersions || k.wouldCountAgain(&e, seen))
	if !needsProof {
		return nil
	}
	firstSent := s.ids.now - e.Age() - retryDelay
	if s.ids.isSearched(e.ID, firstSent) {
		return nil
	}
	if s.isUnsynced { // the members may have collected the first attempt's record before this node lost its data
		return ErrUndecidable
	}
	// The log would have the ID if it has had no gap since the first attempt was sent, or since the key last had a
	// version that this attempt would have replaced.
	if s.ids.missed.isBefore(firstSent) || s.isCompleteSinceRead(k, &e) {
		return nil
	}
	return ErrUndecidable
}

// wouldCountAgain reports whether a write would become a sibling of its own earlier attempt, if the key
// contained one. Other writes only repeat its effect: they replace the whole key, or find it absent.
func (k *Key) wouldCountAgain(e *Edit, seen clock.Context) bool {
	hasOwnRead := e.Read == FullRead || e.Read == PartialRead
	if !hasOwnRead || k.isStillAbsentFor(e) {
		return false
	}
	// The attempt would have replaced all the parents, and brought along any that have not arrived.
	return !k.hasAnyOf(e.Parents) && !k.lacksRead(e, seen)
}

// hasAnyOf reports whether any of the dots is that of a version of the key.
func (k *Key) hasAnyOf(dots []clock.Dot) bool {
	return slices.ContainsFunc(dots, func(d clock.Dot) bool { return hasDot(k.Versions, d) })
}

// isCompleteSinceRead reports whether the log has had no gap since the key last had a version that the client
// of a write has read.
func (s *Store) isCompleteSinceRead(k *Key, e *Edit) bool {
	if e.Read != FullRead && e.Read != PartialRead {
		return false
	}
	return k.hasAnyOf(e.Parents) || slices.ContainsFunc(e.Parents, func(p clock.Dot) bool { return s.isCompleteSinceOverwritten(k.Name, p) })
}

// IDBytes returns the approximate memory of the ID log.
func (s *Store) IDBytes() int64 { return s.ids.queue.bytes }

// ForgetIDs drops the IDs that were logged before the given time, and the oldest beyond maxBytes.
func (s *Store) ForgetIDs(now, before, maxBytes int64) {
	l := &s.ids
	wasRecent := !l.missed.isBefore(l.now - RepeatWindow - retryDelay)
	l.now = now
	for _, g := range [...]*gap{&l.missed, &l.dropped, &l.anonymous} {
		if g.state == newGap {
			*g, l.disk.isHeaderStale = gap{datedGap, now}, true
		}
	}
	// An idle table would otherwise seem to have had its last gap just before each restart.
	if wasRecent && l.missed.isBefore(now-RepeatWindow-retryDelay) {
		l.disk.isHeaderDue = true
	}
	l.queue.forget(now, before, maxBytes, func(id ID, time int64) {
		delete(l.dots, id)
		l.aged = gap{datedGap, time}
		l.missed.extend(l.aged)
		l.dropped.extend(l.aged)
		l.disk.noteDropped(len(l.queue.items))
	})
	if len(l.dots) == 0 {
		l.dots = nil
	}
	l.expireSearches()
}

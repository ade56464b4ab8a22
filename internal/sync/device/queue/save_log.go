package queue

// Two logs outlast the writes in the queue. Both drop their oldest entries beyond a fixed number.
//
// The log of saves recognizes a repetition. An entry is stored together with its write, so a save that is not
// in the log has not been queued, unless its entry was dropped.
//
// The log of versions has the dots of delivered writes. An editor saves again from the entry that its last save
// returned, and by then that write has usually left the queue. So has a delete that is taken back (restores.go).

import (
	"time"

	"github.com/kvnode/kvnode/internal/base/ordered"
)

// DefaultMaxSaves is the default of Config.MaxSaves. They take about 2 MB.
const DefaultMaxSaves = 1 << 15

// maxVersions is the length of the log of versions, which takes about 2 MB too.
const maxVersions = 1 << 13

// loggedSave is an entry in the log of saves.
type loggedSave struct {
	// number counts the saves of the device, from 1.
	number  uint64
	request requestHash
	// position and tableID are the origin of the context that the client was given.
	position Position
	tableID  uint64
	// uptime is the time for which the device had been running, over all its starts. It never grows faster than
	// real time, whatever happens to the wall clock.
	uptime time.Duration
}

type saveLog struct {
	limit int
	// entries has consecutive numbers, and numbers has that of each request.
	entries []loggedSave
	numbers map[requestHash]uint64
	// offset turns Time.Elapsed into uptime.
	offset time.Duration
}

func newSaveLog(limit int, entries []loggedSave, now Time) saveLog {
	l := saveLog{limit: limit, entries: entries, numbers: make(map[requestHash]uint64, len(entries)), offset: -now.Elapsed}
	for _, s := range entries {
		l.numbers[s.request], l.offset = s.number, s.uptime-now.Elapsed
	}
	return l
}

func (l *saveLog) isEmpty() bool { return len(l.entries) == 0 }

func (l *saveLog) find(request requestHash) (_ loggedSave, isFound bool) {
	number, isFound := l.numbers[request]
	if !isFound {
		return loggedSave{}, false
	}
	return l.entries[number-l.entries[0].number], true
}

// reachesBack reports whether the log has all saves since a first attempt. It allows retryWindow more, for a
// request that was delayed or that does not give its age.
func (l *saveLog) reachesBack(age time.Duration, now Time) bool {
	if l.isEmpty() || l.entries[0].number == 1 {
		return true
	}
	return age < now.Elapsed+l.offset-l.entries[0].uptime-retryWindow
}

func (l *saveLog) add(c *Changes, s loggedSave, now Time) {
	s.number, s.uptime = 1, now.Elapsed+l.offset
	if !l.isEmpty() {
		s.number = l.entries[len(l.entries)-1].number + 1
	}
	l.entries, l.numbers[s.request] = append(l.entries, s), s.number
	c.Records = append(c.Records, s.record())
	for ; len(l.entries) > l.limit; l.entries = l.entries[1:] {
		delete(l.numbers, l.entries[0].request)
		c.Records = append(c.Records, Record{Key: recordKey(saveRecords | Position(l.entries[0].number))})
	}
}

// version is an entry in the log of versions.
type version struct {
	// key is the digest of the key without a value. value is zero for a write that was rebased.
	key, value digest
	// tableID and context are those of the core's answer.
	tableID uint64
	context string
	// madeAt is the cluster's time of the write. It is not stored, so that earlier releases can read the log.
	madeAt time.Time
}

// versionLog has the versions by the positions of their writes.
type versionLog struct {
	ordered.Map[Position, version]

	// storedAt is the last time that the previous run has stored. It stands for madeAt in the versions of earlier runs.
	storedAt time.Time
}

func newVersionLog() *versionLog {
	return &versionLog{Map: ordered.NewMap[Position, version](ordered.DefaultDegree)}
}

func (l *versionLog) newestFirst(yield func(Position, version) bool) {
	ordered.WalkMap(l.Map, ordered.Range[Position]{Descending: true}, yield)
}

// find compares the key too, because a device that was restored from an image uses its positions again.
func (l *versionLog) find(key Key, position Position) (_ version, isKnown bool) {
	v, isKnown := l.Get(position)
	return v, isKnown && v.key == digestOf(key, nil, false)
}

// positionOf returns the position of the write that was answered with a context, or zero. It scans the log.
func (l *versionLog) positionOf(key Key, context string) Position {
	for position, v := range l.newestFirst {
		if v.context == context && v.key == digestOf(key, nil, false) {
			return position
		}
	}
	return 0
}

// add notes a delivered write, and returns the changes to the stored log.
func (l *versionLog) add(w *write) []Record {
	v := version{key: digestOf(w.key(), nil, false), value: w.digest(), tableID: w.TableID, context: w.Context, madeAt: w.created}
	if w.isRebased() {
		v.value = digest{}
	}
	l.Set(w.position, v)
	records := []Record{v.record(w.position)}
	if l.Len() > maxVersions {
		oldest, _, _ := l.PopMin()
		records = append(records, Record{Key: recordKey(versionRecords | oldest)})
	}
	return records
}

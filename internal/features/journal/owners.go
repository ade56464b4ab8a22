package journal

import "slices"

// An end user can make conflicts at will, and must not push those of others out of the journal. So the entries of
// a key prefix, their owner, go first.
//
// Space is freed by whole segments. An owner therefore gets segments of its own once it has a noticeable part of the
// journal. It loses the oldest of those when it exceeds its limit, or when the journal is full and no owner has more.

const (
	// An owner gets its own segments from this fraction of a bound, and loses them first from largeShare.
	separateShare, largeShare = 256, 64
	// numOwnSegments is how many segments make up an owner's limit.
	numOwnSegments = 4
	// memoryShare is the fraction of the entries in memory from which an owner's are evicted first.
	memoryShare = 16
)

// owner is a key prefix of end users. The zero owner stands for all other keys.
type owner struct{ table, prefix string }

func (l *Log) ownerOf(h Head) (_ owner, limit int64) {
	if l.cfg.Owner == nil {
		return owner{}, 0
	}
	if prefix, limit := l.cfg.Owner(h.Table, h.Key); prefix != "" {
		return owner{h.Table, prefix}, limit
	}
	return owner{}, 0
}

// chargeLocked counts an item of a segment for its owner.
func (l *Log) chargeLocked(s *segment, it *item) {
	if s.owners == nil {
		s.owners = map[owner]usage{}
	}
	o, _ := l.ownerOf(it.Head)
	u := s.owners[o]
	s.owners[o] = usage{bytes: u.bytes + it.sizes.total() + int64(len(it.Key)), indexBytes: u.indexBytes + it.indexBytes()}
}

// soleOwner returns the owner of all entries of a segment, or the zero owner. Unlike segment.reservedFor, it is also
// known after a restart.
func (s *segment) soleOwner() owner {
	if len(s.owners) == 1 {
		for o := range s.owners {
			return o
		}
	}
	return owner{}
}

func (l *Log) usageOfLocked(o owner) (sum usage) {
	for _, s := range l.segments {
		u := s.owners[o]
		sum.bytes += u.bytes
		sum.indexBytes += u.indexBytes
	}
	return sum
}

// fractionOf returns the part of the files or of the index that u takes, whichever is larger.
func (l *Log) fractionOf(u usage) float64 {
	return max(float64(u.bytes)/float64(l.cfg.MaxBytes), float64(u.indexBytes)/float64(l.maxIndexBytes()))
}

// admitOwnerLocked keeps the owner of a new record within its limit. It returns for whom the record's segment must be
// reserved, and the size at which that is closed.
func (l *Log) admitOwnerLocked(h Head, size int64) (reservedFor owner, segmentBytes int64) {
	segmentBytes = l.cfg.MaxBytes / segmentShare
	o, limit := l.ownerOf(h)
	if o == (owner{}) {
		return owner{}, segmentBytes
	}
	u := l.usageOfLocked(o)
	u.bytes += size
	if u.bytes <= limit/numOwnSegments && l.fractionOf(u) <= 1.0/separateShare {
		return owner{}, segmentBytes
	}
	for u.bytes > limit {
		victim := l.leastWorthOfLocked(o)
		if victim == nil || victim.hasOverlaps && h.Rank == Plain {
			break
		}
		u.bytes -= victim.owners[o].bytes
		l.evictSegmentsLocked(func(s *segment) bool { return s == victim })
	}
	return o, min(segmentBytes, limit/numOwnSegments)
}

// leastWorthOfLocked returns the segment that an owner loses first, or nil if it has none of its own.
func (l *Log) leastWorthOfLocked(o owner) (least *segment) {
	for _, s := range l.segments {
		if s.soleOwner() == o && (least == nil || compareWorth(s, least) < 0) {
			least = s
		}
	}
	return least
}

// victimLocked returns the segment that a full journal loses first.
func (l *Log) victimLocked() *segment {
	victim := slices.MinFunc(l.segments, compareWorth)
	if !victim.hasOverlaps {
		return victim
	}
	largest := 1.0 / largeShare
	for _, s := range l.segments {
		o := s.soleOwner()
		if o == (owner{}) {
			continue
		}
		if fraction := l.fractionOf(l.usageOfLocked(o)); fraction > largest {
			largest, victim = fraction, l.leastWorthOfLocked(o)
		}
	}
	return victim
}

// countInMemoryLocked adds to the size of the entries in memory, or subtracts from it if sign is -1.
func (l *Log) countInMemoryLocked(it *item, sign int64) {
	l.memoryBytes += sign * it.memoryBytes()
	if it.prefix == "" {
		return
	}
	o := owner{it.Table, it.prefix}
	l.memoryByOwner[o] += sign * it.memoryBytes()
	if l.memoryByOwner[o] == 0 {
		delete(l.memoryByOwner, o)
	}
}

// victimInMemoryLocked returns the index of the entry in memory that goes first, which is never the newest.
func (l *Log) victimInMemoryLocked(bound int64) int {
	var largest owner
	most := bound / memoryShare
	for o, bytes := range l.memoryByOwner {
		if bytes > most {
			largest, most = o, bytes
		}
	}
	if largest == (owner{}) {
		return 0
	}
	return max(slices.IndexFunc(l.inMemory[:len(l.inMemory)-1], func(it *item) bool { return largest == owner{it.Table, it.prefix} }), 0)
}

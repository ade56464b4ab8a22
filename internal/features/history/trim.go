package history

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/base/caller"
)

// maxPause is the longest time between two edits that belong together.
const maxPause = 10 * time.Minute

// priority says which of an author's entries a full history keeps. It loses the lowest first, and of those the oldest.
type priority int

const (
	// intermediate edits are neither the first nor the last of a person's series of edits to one field. An hour of typing
	// therefore pushes out its own keystrokes, and not yesterday's version.
	intermediate priority = iota
	// enclosed edits lie between two others that the same end user has made at about that time.
	enclosed
	ordinary
	inTrash
	// takesOver is an end user's edit of what somebody else has left. Its base may be the only copy of that, so neither
	// the user's other edits nor the trash of the user's own keys push it out.
	takesOver
	// inTrashOfOthers is the delete of a key that has such an edit.
	inTrashOfOthers
)

// item is what removing needs to know of an entry.
type item struct {
	Head

	number, snapshot     uint64
	bytes, snapshotBytes int64
	// priority and freedBytes are set by inOrderOfRemoval.
	priority   priority
	freedBytes int64
}

// items returns all entries, in the order in which they were accepted. Their Places have only the first field.
func (k *keyHistory) items() (all []*item) {
	k.eachEntry(math.MaxInt, func(row, value []byte) {
		e := decode[entryHead](k.b, value)
		if len(e.Places) > 0 {
			field, _, _ := strings.Cut(strings.TrimPrefix(e.Places[0], "/"), "/")
			e.Places = []string{field}
		}
		all = append(all, &item{
			Position: positionAtEnd(row), Details: e.Details, number: e.Number, snapshot: e.snapshot(),
			bytes: int64(len(row)+len(value)+len(k.key)) + indexBytes, snapshotBytes: e.SnapshotBytes,
		})
	})
	slices.SortFunc(all, func(a, b *item) int { return a.compareAcceptance(b.Position) })
	return all
}

// inOrderOfRemoval returns all entries. isAbsent says that the key has no value.
//
// An undo may come before the edit that it takes back. summary.Evicted then keeps that from being undone twice.
func (k *keyHistory) inOrderOfRemoval(isAbsent bool) []*item {
	all := k.items()
	type series struct{ first, last *item }
	byPerson := map[[2]string]series{}
	ofTrash := inTrash
	changes := withoutVoid(all) // the others keep the lowest priority
	for i, it := range changes {
		it.priority = priorityAt(changes, i)
		if it.priority == takesOver {
			ofTrash = inTrashOfOthers
		}
		if isAbsent && k.Trash != nil && it.Position == *k.Trash {
			it.priority = ofTrash
		}
		person := [2]string{it.User, it.Device}
		s := byPerson[person]
		switch continues := s.last != nil && it.continues(&s.last.Head) && slices.Equal(it.Places, s.last.Places); {
		case !continues:
			s.first = it
		case s.last != s.first:
			s.last.priority = intermediate
		}
		byPerson[person] = series{s.first, it}
	}
	slices.SortStableFunc(all, func(a, b *item) int { return cmp.Compare(a.priority, b.priority) })
	k.countFreedBytes(all)
	return all
}

// priorityAt returns the priority that follows from the neighbours of an entry.
func priorityAt(all []*item, i int) priority {
	it := all[i]
	isOfSameUser := func(j int) bool { return j >= 0 && j < len(all) && all[j].User == it.User }
	isClose := func(j int) bool {
		return isOfSameUser(j) && all[j].Accepted.Time().Sub(it.Accepted.Time()).Abs() <= maxPause
	}
	switch {
	case !caller.IsEndUser(it.User), i == 0 && it.Kind == Created:
		return ordinary
	case !isOfSameUser(i - 1):
		return takesOver
	case isClose(i-1) && isClose(i+1):
		return enclosed
	}
	return ordinary
}

// countFreedBytes adds whatever entries share to the last of them that is removed.
func (k *keyHistory) countFreedBytes(inOrder []*item) {
	isCounted := map[uint64]bool{}
	for i, it := range slices.Backward(inOrder) {
		it.freedBytes = it.bytes
		if !isCounted[it.snapshot] {
			isCounted[it.snapshot] = true
			it.freedBytes += it.snapshotBytes
		}
		if i == len(inOrder)-1 {
			it.freedBytes += k.emptyBytes()
		}
	}
}

// continues reports whether two edits are plain changes that one person has made at about the same time.
func (h Head) continues(o *Head) bool {
	isPlain := func(h *Head) bool {
		isChange := h.Kind == Changed && h.asSent().Kind == Changed
		return isChange && !h.IsUndo && !h.IsUndone && !h.ID.isMarked()
	}
	isSamePerson := h.User == o.User && h.Device == o.Device
	isSoon := h.Time.Time().Sub(o.Time.Time()).Abs() <= maxPause
	areBothPlain := isPlain(&h) && isPlain(o)
	haveSameBulkUndo := h.BulkUndo == o.BulkUndo // so a row is undone whole, or not at all
	return areBothPlain && haveSameBulkUndo && isSamePerson && isSoon
}

// afterTrim returns the size to which a history is cut that exceeds a bound. The margin keeps that rare.
func afterTrim(bound int64) int64 { return bound - bound/8 }

// exceeds reports whether the values of one edit take more than some bytes.
func (e *Edit) exceeds(bytes int64) bool {
	return int64(len(e.Base)+len(e.Value)) > bytes && int64(len(e.firstValue())+len(e.secondDelta())) > bytes
}

// trim applies the bound on a key. It may take several rounds, because authors share snapshots.
func (k *keyHistory) trim(bound int64, isAbsent bool) {
	classOf := func(it *item) class { return class{user: it.User} }
	for k.Bytes > bound && k.Edits > 0 {
		all, toFree := k.inOrderOfRemoval(isAbsent), classBytes{}
		for _, it := range all {
			toFree[classOf(it)] += it.freedBytes
		}
		toFree.limitTo(k.Bytes - afterTrim(bound))
		k.evict(all, toFree, classOf)
	}
}

// class is some entries of one author. Those of the lowest rank are evicted first.
type class struct {
	user string
	rank int
}

type classBytes map[class]int64

// limitTo turns the sizes of the classes into what each must lose to free some bytes. Only the authors with the most
// bytes lose any, so nobody can push out the edits of someone who has written less.
func (c classBytes) limitTo(excess int64) {
	byUser, total := map[string]int64{}, int64(0)
	for class, size := range c {
		byUser[class.user] += size
		total += size
	}
	if total <= excess {
		return
	}
	share := fairShare(total-excess, slices.Collect(maps.Values(byUser)))
	for _, class := range slices.SortedFunc(maps.Keys(c), func(a, b class) int { return cmp.Compare(a.rank, b.rank) }) {
		c[class] = min(c[class], max(byUser[class.user]-share, 0))
		byUser[class.user] -= c[class]
	}
}

// evict removes entries that are not obsolete, and subtracts them from toFree.
func (k *keyHistory) evict(inOrder []*item, toFree classBytes, classOf func(*item) class) {
	stays := map[string]bool{} // once an entry stays, all later ones of its author do
	k.removeIf(inOrder, func(it *item) bool {
		if stays[it.User] || toFree[classOf(it)] <= 0 {
			stays[it.User] = true
			return false
		}
		toFree[classOf(it)] -= it.freedBytes
		k.noteDropped(it)
		if it.IsVoid {
			return true // no replay needs it
		}
		k.HasGap = k.HasGap || !it.IsFromBackup()
		if it.IsUndo || it.Kind == Created {
			k.Evicted = max(k.Evicted, it.Accepted)
		}
		lost := loss{User: it.User, Latest: it.Accepted}
		if it.priority >= takesOver || it.priority == ordinary && it.Kind == Created {
			lost.Start = it.Accepted
		}
		k.Losses = k.Losses.with(lost)
		return true
	})
}

// loss says which of a user's edits of a key have been evicted.
type loss struct {
	_    struct{} `cbor:",toarray"`
	User string
	// Latest is the time of the latest one, and Start that of the latest with which the user took over or created the key.
	Latest, Start clock.Timestamp
}

// mayBeOf reports whether the loss may include an edit of a user from some time on.
func (l loss) mayBeOf(user string, since time.Time) bool {
	return (l.User == user || l.User == anyUser) && !l.Latest.Time().Before(since.Truncate(time.Millisecond))
}

func (k *keyHistory) hasLoss(matches func(loss) bool) bool {
	return k.Losses != nil && slices.ContainsFunc(*k.Losses, matches)
}

// losses has up to maxLosers users, and then one item for anyUser.
type losses []loss

const (
	maxLosers = 8
	anyUser   = "*"
)

// with returns a copy that has another loss. ls may be nil.
func (ls *losses) with(l loss) *losses {
	var all losses
	if ls != nil {
		all = slices.Clone(*ls)
	}
	at := slices.IndexFunc(all, func(o loss) bool { return o.User == l.User || o.User == anyUser })
	if at >= 0 {
		all[at] = loss{User: all[at].User, Latest: max(all[at].Latest, l.Latest), Start: max(all[at].Start, l.Start)}
		return &all
	}
	if len(all) == maxLosers {
		l.User = anyUser
	}
	return new(append(all, l))
}

// removeIf calls goes for each of all the key's entries, in order. It also removes the snapshots that are left unused.
func (k *keyHistory) removeIf(all []*item, goes func(*item) bool) {
	if k.hasErased() {
		k.forgetErasedUsers()
	}
	k.summary = summary{
		Bytes: k.emptyBytes(), Expired: k.Expired, ExpiryNumber: k.ExpiryNumber, Snapshot: k.Snapshot,
		Evicted: k.Evicted, Shortened: k.Shortened, Losses: k.Losses, HasGap: k.HasGap,
	}
	isUsed := map[uint64]bool{}
	for _, it := range all {
		if goes(it) {
			if k.table.isTooOld(it.Accepted) {
				k.noteDropped(it)
			}
			k.removeEntry(it)
			continue
		}
		k.count(&it.Head)
		k.Bytes += it.bytes
		if !isUsed[it.snapshot] {
			isUsed[it.snapshot] = true
			k.Bytes += it.snapshotBytes
		}
	}
	for _, it := range all {
		if !isUsed[it.snapshot] {
			k.b.remove(k.prefix.snapshotRow(it.snapshot))
		}
	}
}

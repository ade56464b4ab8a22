package queue

// A core refuses an edit of a value that was created before its key was erased. It finds that time in the edit's
// context. So a write without one sends only the time, and the device's own contexts carry it from a read to its save.

import (
	"slices"
	"strings"

	"github.com/kvnode/kvnode/internal/model/push"
)

// creationOf returns the creation time of a write's value, or 0. A held write has no context yet, and takes that of
// the write which it edits.
func (q *Queue) creationOf(w *write) int64 {
	read := w.position
	for _, earlier := range slices.Backward(q.keys[w.key()]) {
		switch {
		case earlier.position > read:
		case earlier.Context != "" || earlier.IsNew:
			return push.CreationOf(earlier.Context)
		case earlier.parent != 0:
			read = earlier.parent
		case !earlier.isChained():
			return 0
		}
	}
	return 0
}

// creationOfBase returns the time to send with a write that names no version. A merge is as old as its oldest part.
func (q *Queue) creationOfBase(w *write) int64 {
	created := push.CreationOf(w.Context)
	for _, d := range q.deliveriesIn(w) {
		created = min(created, push.CreationOf(d.Context))
	}
	return created
}

// creationOfEntry returns the creation time in a context that a device has issued.
func creationOfEntry(context string) int64 {
	read, from := cutOrigin(context)
	if IsContext(read) {
		return from.created
	}
	return push.CreationOf(strings.TrimSuffix(read, push.CopySuffix))
}

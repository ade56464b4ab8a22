package queue

// A stock of 100 is deleted and put back, while somebody else sells one. As a creation, the put would add 100 to their
// 99. A core recognizes a restore by the context with which it has answered the delete. The copy has no context for an
// absent key, so once the delete has left the queue, that comes from the log of versions.

import (
	"bytes"
	"cmp"
	"time"
)

// restoreWindow is how long a delivered delete can be taken back. A device deleted a list with milk last week, and
// creates the same today, while another creates one with eggs. A restore would be skipped, and the milk lost.
const restoreWindow = 24 * time.Hour

// nameOwnDelete gives a creation without a context that of the key's last delivered write, if that is a delete.
func (q *Queue) nameOwnDelete(w *write) {
	if !w.IsNew || w.Context != "" {
		return
	}
	position, deleted := q.versions.lastDelete(w.key())
	isRecent := position != 0 && w.created.Sub(cmp.Or(deleted.madeAt, q.versions.storedAt)) < restoreWindow
	if isRecent && deleted.tableID == w.TableID {
		w.Context, w.link = deleted.context, follows
	}
}

// restoresOf returns the undelivered writes that put back what a write deletes. next is the one after it.
func (q *Queue) restoresOf(deletion, next *write) (restores []*write) {
	for _, w := range q.undelivered(deletion.key()) {
		hasReadIt := w == next && w.link == follows || w.parent == deletion.position
		putsBack := deletion.IsDelete && w.IsNew && bytes.Equal(w.Value, deletion.Base)
		if hasReadIt && putsBack {
			restores = append(restores, w)
		}
	}
	return restores
}

// forgetOwnDelete is for a key that was erased. A core would refuse every creation of the same value as a restore.
func (q *Queue) forgetOwnDelete(c *Changes, key Key) {
	if position, _ := q.versions.lastDelete(key); position != 0 {
		q.versions.Delete(position)
		c.Records = append(c.Records, Record{Key: recordKey(versionRecords | position)})
	}
}

// lastDelete returns the last version of a key if that is a delete, and otherwise the position zero. It scans the log.
func (l *versionLog) lastDelete(key Key) (Position, version) {
	absent := digestOf(key, nil, false)
	for position, v := range l.newestFirst {
		if v.value == absent {
			return position, v
		}
		if v.key == absent {
			break
		}
	}
	return 0, version{}
}

package queue

import (
	"crypto/sha256"
	"encoding/binary"
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/base/format/varfield"
)

// Limits of the retry log.
const (
	retryWindow    = 10 * time.Minute
	maxRetryHashes = 1 << 15 // about 1.5 MB
)

// requestHash identifies a client's put or delete. It is zero for one without an idempotency key.
type requestHash uint64

// hash covers what makes two requests the same to a core: idempotency key, key, value and context.
func (e *Edit) hash() requestHash {
	if e.IdempotencyKey == "" {
		return 0
	}
	b := varfield.AppendText(varfield.AppendText(varfield.AppendText(varfield.AppendText(nil, e.IdempotencyKey), e.Table), e.Key), e.Context)
	h := sha256.New()
	h.Write(append(b, varfield.FlagIf(e.IsDelete, 1)))
	h.Write(e.value())
	return requestHash(binary.BigEndian.Uint64(h.Sum(nil)) | 1)
}

// retryLog remembers the latest requests, to recognize a repetition even if it is not marked as one, such
// as a proxy's. After a restart it has those whose writes are still in the queue.
type retryLog struct {
	// added has the elapsed time at which each request was queued.
	added map[requestHash]time.Duration
	order []requestHash
}

func (l *retryLog) has(request requestHash, now Time) bool {
	added, ok := l.added[request]
	return ok && now.Elapsed-added < retryWindow
}

func (l *retryLog) add(request requestHash, now Time) {
	isOldestExpired := func() bool { return len(l.order) > 0 && !l.has(l.order[0], now) }
	for len(l.order) >= maxRetryHashes || isOldestExpired() {
		delete(l.added, l.order[0])
		l.order = l.order[1:]
	}
	if request == 0 || l.has(request, now) {
		return
	}
	if l.added == nil {
		l.added = map[requestHash]time.Duration{}
	}
	l.added[request], l.order = now.Elapsed, append(l.order, request)
}

// HasQueued reports whether the edits repeat a request that was queued recently, and so need no Write.
func (q *Queue) HasQueued(now Time, edits []Edit) bool {
	return len(edits) > 0 && !slices.ContainsFunc(edits, func(e Edit) bool { return !q.retries.has(e.hash(), now) })
}

// Package turns lets those who share a name do one thing at a time. In front of a queue that all users share, that is
// fair: whoever sends 16 requests at once has only one of them in that queue.
package turns

import (
	"context"
	"fmt"
	"sync"
)

// ByName has a lock for each name, such as that of a user or a key. It keeps only the names that are in use. The zero
// ByName is ready, and safe for concurrent use.
type ByName struct {
	mu     sync.Mutex // guards queues, and their lengths
	queues map[string]*queue
}

type queue struct {
	turn   chan struct{} // full during a turn
	length int           // including the request whose turn it is
}

// Take waits until the name's earlier turns have ended. Call end exactly once.
func (t *ByName) Take(ctx context.Context, name string) (end func(), _ error) {
	q := t.join(name)
	end = func() {
		<-q.turn
		t.leave(name, q)
	}
	select {
	case q.turn <- struct{}{}:
		// A free turn is taken without a look at the context, which in a simulation ends as soon as anything waits for it.
		return end, nil
	default:
	}
	select {
	case q.turn <- struct{}{}:
		return end, nil
	case <-ctx.Done():
		t.leave(name, q)
		return nil, fmt.Errorf("wait for earlier requests: %w", ctx.Err())
	}
}

func (t *ByName) join(name string) *queue {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.queues == nil {
		t.queues = map[string]*queue{}
	}
	q := t.queues[name]
	if q == nil {
		q = &queue{turn: make(chan struct{}, 1)}
		t.queues[name] = q
	}
	q.length++
	return q
}

func (t *ByName) leave(name string, q *queue) {
	t.mu.Lock()
	defer t.mu.Unlock()
	q.length--
	if q.length == 0 {
		delete(t.queues, name)
	}
}

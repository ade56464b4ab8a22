package engine

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/kvnode/kvnode/engine/replica"
)

// settling is the keys whose conflicts this node has asked their homes to end. The write of a home
// would stand beside a delete that is made here meanwhile, and bring back a value that nobody has
// written anew. So such a delete waits for the answer. Safe for concurrent use.
type settling struct {
	mu   sync.Mutex // guards open; taken after the lock of a partition
	open []*settlement
}

// settlement is one such request.
type settlement struct {
	table string
	keys  map[string]bool
	over  chan struct{}
}

// begin is called before the request is made, which carries the deletes that came earlier.
func (s *settling) begin(table string, ws ...replica.Write) (end func()) {
	one := &settlement{table: table, keys: map[string]bool{}, over: make(chan struct{})}
	for _, w := range ws {
		one.keys[w.Key] = true
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.open = append(s.open, one)
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.open = slices.DeleteFunc(s.open, func(other *settlement) bool { return other == one })
		close(one.over)
	}
}

// before returns what writes have to wait for, or nil. Those with a condition go to the home themselves.
func (s *settling) before(table string, ws []replica.Write) *settlement {
	if len(ws) == 0 || !ws[0].Delete || ws[0].If != nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, one := range s.open {
		if one.table == table && slices.ContainsFunc(ws, func(w replica.Write) bool { return one.keys[w.Key] }) {
			return one
		}
	}
	return nil
}

func (s *settlement) await(ctx context.Context) error {
	select {
	case <-s.over:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("wait until the key's conflict is ended: %w", ctx.Err())
	}
}

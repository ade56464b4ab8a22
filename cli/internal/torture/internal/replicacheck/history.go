package replicacheck

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/kvnode/kvnode/kv"
)

// pairSuffix ends the second key of a pair.
const pairSuffix = "+"

var (
	errWentBack = errors.New("a value went back")
	errOwnWrite = errors.New("a client did not read its own write")
	errPartial  = errors.New("a read saw half a transaction")
	errDiffers  = errors.New("the copy differs")
)

// history collects what clients and logs have shown.
type history struct {
	isStrong bool
	// mayLoseWrites says that, in this round, the cores that a replica reaches may all lack a write
	// that it has shown. Only then may a full copy make a value go back.
	mayLoseWrites bool

	mu         sync.Mutex // guards what follows
	counts     map[string]int
	fullCopies map[string]int // in this round, by replica
	sessions   []*session
}

// Count adds to one of the counts. It is safe for concurrent use.
func (h *history) Count(what string, n int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.counts[what] += n
}

// Counts returns how often each thing has happened in all rounds.
func (h *history) Counts() map[string]int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return maps.Clone(h.counts)
}

// RecordFullCopy records that a replica has copied Table in full. It is safe for concurrent use.
func (h *history) RecordFullCopy(replica string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.counts["full copies"]++; h.fullCopies != nil {
		h.fullCopies[replica]++
	}
}

func (h *history) numFullCopies(replica string) int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.fullCopies[replica]
}

func (h *history) begin(hasCoreFaults bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.mayLoseWrites, h.fullCopies, h.sessions = hasCoreFaults && !h.isStrong, map[string]int{}, nil
}

func (h *history) newSession(replica string) *session {
	h.mu.Lock()
	defer h.mu.Unlock()
	s := &session{history: h, replica: replica, written: map[string]int{}, copies: h.fullCopies[replica]}
	h.sessions = append(h.sessions, s)
	return s
}

// check returns the first violation of each session. The clients must have stopped.
func (h *history) check() error {
	var errs []error
	for _, s := range h.sessions {
		if err := s.check(); err != nil {
			errs = append(errs, fmt.Errorf("replica %s: %w", s.replica, err))
		}
	}
	return errors.Join(errs...)
}

// session is the calls of one client to one process, which do not overlap.
type session struct {
	history *history
	replica string
	// seen is the result of the last read, and written holds the writes since then.
	seen, written map[string]int
	// copies counts the full copies that had been reported when the last read began.
	copies    int
	anomalies []anomaly
}

// anomaly is a read that is a violation, unless a full copy explains it. That is decided at the end
// of the round, because a replica reports a full copy only after readers can see it.
type anomaly struct {
	err error
	// copies counts the full copies that were too early to explain it.
	copies int
}

func (s *session) wrote(key string, counter int, isLate bool) {
	if isLate {
		s.history.Count("late writes", 1)
		return
	}
	s.written[key] = counter
}

// read records the counters that a read saw, and the number of full copies before it began.
func (s *session) read(seen map[string]int, copies int) {
	s.history.Count("reads", 1)
	s.history.Count("writes read back", len(s.written))
	if err := s.checkRead(seen); err != nil {
		s.anomalies = append(s.anomalies, anomaly{err, s.copies})
	}
	s.seen, s.copies = seen, copies
	clear(s.written)
}

func (s *session) checkRead(seen map[string]int) error {
	for key, before := range s.seen {
		if seen[key] < before {
			return fmt.Errorf("%w: %s was %d, and then %d", errWentBack, key, before, seen[key])
		}
	}
	for key, written := range s.written {
		if seen[key] < written {
			return fmt.Errorf("%w: it wrote %d to %s, and read %d", errOwnWrite, written, key, seen[key])
		}
	}
	for key := range seen {
		if key = strings.TrimSuffix(key, pairSuffix); s.history.isStrong && seen[key] != seen[key+pairSuffix] {
			return fmt.Errorf("%w: the pair %s has %d and %d", errPartial, key, seen[key], seen[key+pairSuffix])
		}
	}
	return nil
}

// check returns the first anomaly for which there is no full copy of its own.
func (s *session) check() error {
	used := 0
	for _, a := range s.anomalies {
		if used = max(used, a.copies) + 1; !s.history.mayLoseWrites || used > s.history.numFullCopies(s.replica) {
			return a.err
		}
		s.history.Count("reads that went back after a full copy", 1)
	}
	return nil
}

// counterOf returns the greatest number in an entry. It has siblings if its writer's replica has
// moved to a core that lacked the previous write.
func counterOf(e kv.Entry) int {
	greatest, _ := strconv.Atoi(string(e.Value)) // anything else is 0, and so has gone back
	for _, v := range e.Siblings {
		n, _ := strconv.Atoi(string(v.Value))
		greatest = max(greatest, n)
	}
	return greatest
}

// compareEntries returns the first difference between a table at a core and at a replica.
func compareEntries(core, replica map[string]kv.Entry) error {
	for key := range replica {
		if _, ok := core[key]; !ok {
			return fmt.Errorf("%w: only the replica has %s", errDiffers, key)
		}
	}
	isSame := func(a, b kv.Version) bool { return a.Dot == b.Dot && bytes.Equal(a.Value, b.Value) }
	for key, want := range core {
		switch got, ok := replica[key]; {
		case !ok:
			return fmt.Errorf("%w: only the node has %s", errDiffers, key)
		case got.State != want.State || !bytes.Equal(got.Value, want.Value):
			return fmt.Errorf("%w: %s is %s %.60q, but %s %.60q at the node", errDiffers, key, got.State, got.Value, want.State, want.Value)
		case !slices.EqualFunc(got.Siblings, want.Siblings, isSame):
			return fmt.Errorf("%w: %s has other versions than at the node", errDiffers, key)
		}
	}
	return nil
}

package gateway

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
)

// MaxSessionTimeout is the longest time for which a session may stay open.
const MaxSessionTimeout = time.Minute

const defaultSessionTimeout = 5 * time.Second

const (
	// maxSessionBytes limits the memory of all open sessions of a node. A session is charged for
	// the keys and values that it was sent, plus sessionBytes, plus stepBytes for each condition
	// and step. A node's memory limit may lower it, to the limit divided by sessionShare.
	maxSessionBytes = 64 << 20
	sessionBytes    = 64 << 10
	stepBytes       = 128
	sessionShare    = 16
)

var (
	errSessionEnded = fmt.Errorf("%w: the session has ended, or is another node's: begin again", kv.ErrConflict)
	errCommitLate   = fmt.Errorf("%w: the session has ended, or is another node's; only an earlier commit can have applied it", kv.ErrOutcomeUnknown)
	errSessionsFull = fmt.Errorf("%w (open sessions hold all their memory, or one user's half of what the others leave)", kv.ErrOverloaded)
	errSessionLarge = fmt.Errorf("%w (the parts of this session exceed the memory that a node keeps for it)", kv.ErrTxnTooLarge)
	errPartFailed   = fmt.Errorf("%w: a part of the session has failed, so none is applied: begin again", kv.ErrConflict)
	errAborted      = errors.New("the session was aborted")
)

// sessions holds the open interactive transactions. The store's Converse keeps a transaction open
// only for the duration of one call, so each session runs that call in a goroutine, and requests
// hand their parts to it. The goroutine ends at the commit, the abort or the timeout. It is safe
// for concurrent use.
type sessions struct {
	// memory has sessionBytes reserved for each session. The store reserves the writes that it buffers.
	memory *memlimit.Limit

	mu       sync.Mutex // guards the fields below, and bytes, rights and hasFailed of each session
	open     map[string]*session
	bytes    int
	byUser   map[string]int
	isClosed bool
	running  sync.WaitGroup
}

// session is one open transaction. Only the user who began it can find it.
type session struct {
	id, user string
	cancel   context.CancelFunc
	bytes    int
	rights   []access.Right
	// hasFailed is set once a part was refused. Committing the others would apply half of the
	// transaction.
	hasFailed bool

	// calls carries functions to the session's goroutine, which runs them one at a time. A function
	// that returns true commits.
	calls chan func(kv.TxnPart) (commits bool)
	// done is closed once version and err hold the outcome.
	done    chan struct{}
	version uint64
	err     error
}

// begin starts a session and returns its ID once the store is running it.
func (ss *sessions) begin(store kv.InteractiveTransactor, user string, timeout time.Duration, group kv.KeyGroup) (string, error) {
	ctx, cancel := context.WithTimeout(kv.WithCallOptions(context.Background(), kv.CallOptions{KeyGroup: group}), timeout)
	s := &session{
		id: rand.Text(), user: user, cancel: cancel,
		calls: make(chan func(kv.TxnPart) bool), done: make(chan struct{}),
	}
	if err := ss.start(s, func() { s.run(ctx, store) }); err != nil {
		cancel()
		return "", err
	}
	// Wait for the session to start, with a call that does nothing. If the session times out before
	// that, it is treated like any other that times out: begin succeeds, and the next request gets
	// the error.
	if !s.call(func(kv.TxnPart) bool { return false }) && !errors.Is(s.err, errAborted) {
		return "", s.err
	}
	return s.id, nil
}

func (ss *sessions) start(s *session, run func()) error {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	if ss.isClosed {
		return kv.ErrClosed
	}
	if ss.open == nil {
		ss.open, ss.byUser = map[string]*session{}, map[string]int{}
	}
	if err := ss.memory.TryReserve(sessionBytes); err != nil {
		return err
	}
	if err := ss.chargeLocked(s, sessionBytes); err != nil {
		ss.memory.Release(sessionBytes)
		return err
	}
	ss.open[s.id] = s
	ss.running.Go(func() {
		defer close(s.done)
		defer ss.remove(s)
		run()
	})
	return nil
}

func (ss *sessions) remove(s *session) {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	s.cancel()
	ss.memory.Release(sessionBytes)
	ss.bytes -= s.bytes
	if ss.byUser[s.user] -= s.bytes; ss.byUser[s.user] == 0 {
		delete(ss.byUser, s.user)
	}
	delete(ss.open, s.id)
}

// chargeLocked charges a session. If the node has users, each gets at most half of what the others
// leave, so that a few users cannot take everything.
func (ss *sessions) chargeLocked(s *session, bytes int) error {
	total := int(fitInto(ss.memory, maxSessionBytes, sessionShare))
	own, limit, available := ss.byUser[s.user], total, total
	if s.user != "" {
		limit, available = total/2, (total-(ss.bytes-own))/2
	}
	switch {
	case s.bytes+bytes > limit:
		return errSessionLarge
	case own+bytes > available || ss.bytes+bytes > total:
		return errSessionsFull
	}
	ss.byUser[s.user] += bytes
	ss.bytes, s.bytes = ss.bytes+bytes, s.bytes+bytes
	return nil
}

func (ss *sessions) findLocked(id string, user access.Session) *session {
	if s := ss.open[id]; s != nil && s.user == user.Name() {
		return s
	}
	return nil
}

// runPart runs one part of a session's transaction.
func (ss *sessions) runPart(id string, user access.Session, t kv.Txn) (result kv.TxnResult, err error) {
	s, err := ss.admit(id, user, t)
	if err != nil {
		return result, err
	}
	isTaken := s.call(func(part kv.TxnPart) bool {
		result, err = part(t)
		return false
	})
	if !isTaken {
		return result, errSessionEnded
	}
	return result, err
}

func (ss *sessions) admit(id string, user access.Session, t kv.Txn) (*session, error) {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	s := ss.findLocked(id, user)
	if s == nil {
		return nil, errSessionEnded
	}
	if err := ss.chargeLocked(s, sizeOf(t)); err != nil {
		return nil, err
	}
	s.rights = append(s.rights, rightsOf(t)...)
	return s, nil
}

func sizeOf(t kv.Txn) (bytes int) {
	for _, c := range t.If {
		bytes += stepBytes + len(c.Table) + len(c.Key)
	}
	for _, steps := range [][]kv.Step{t.Then, t.Else} {
		for _, s := range steps {
			bytes += stepBytes + len(s.Table) + len(s.Key) + len(s.Value)
			bytes += len(s.Query.Key) + len(s.Query.Prefix) + len(s.Query.From) + len(s.Query.To) + len(s.Query.After)
		}
	}
	return bytes
}

// commit commits a session if the user still has the rights for all its parts.
func (ss *sessions) commit(id string, user access.Session) (version uint64, err error) {
	s, err := ss.committable(id, user)
	if err != nil {
		return 0, err
	}
	if !s.call(func(kv.TxnPart) bool { return true }) {
		return 0, errCommitLate
	}
	<-s.done
	return s.version, s.err
}

func (ss *sessions) committable(id string, user access.Session) (*session, error) {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	s := ss.findLocked(id, user)
	if s == nil {
		return nil, errCommitLate
	}
	if s.hasFailed {
		s.cancel()
		return nil, errPartFailed
	}
	if err := checkAll(user, s.rights); err != nil {
		return nil, err
	}
	return s, nil
}

// markFailed prevents a session from committing.
func (ss *sessions) markFailed(id string, user access.Session) {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	if s := ss.findLocked(id, user); s != nil {
		s.hasFailed = true
	}
}

// abort aborts a session if it exists, and waits for its goroutine.
func (ss *sessions) abort(id string, user access.Session) {
	ss.mu.Lock()
	s := ss.findLocked(id, user)
	ss.mu.Unlock()
	if s != nil {
		s.cancel()
		<-s.done
	}
}

// close aborts all sessions and waits for their goroutines.
func (ss *sessions) close() {
	ss.mu.Lock()
	ss.isClosed = true
	for _, s := range ss.open {
		s.cancel()
	}
	ss.mu.Unlock()
	ss.running.Wait()
}

func (s *session) run(ctx context.Context, store kv.InteractiveTransactor) {
	s.version, s.err = store.Converse(ctx, func(part kv.TxnPart) error {
		for {
			select {
			case fn := <-s.calls:
				if fn(part) {
					return nil
				}
			case <-ctx.Done():
				return errAborted
			}
		}
	})
}

// call runs fn in the session's goroutine. It returns false if the session ended before fn could
// run.
func (s *session) call(fn func(kv.TxnPart) bool) bool {
	done := make(chan struct{})
	select {
	case s.calls <- func(part kv.TxnPart) bool { defer close(done); return fn(part) }:
		<-done
		return true
	case <-s.done:
		return false
	}
}

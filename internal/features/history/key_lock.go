package history

// Anna undoes her removal of a card at one node, while Ben restores his vote for it at another. Each write adds the card, and
// the merge of the two has its votes twice. Going back, and undoing one of the same edits, likewise subtracts twice. So these
// writes take turns: each holds a lock of its key at the connected member with the smallest name.
//
// During a network split, each side has such a member. Going back and restoring are therefore refused on a side without a
// majority. An undo is not, since two undos are corrected when they meet (correct.go).

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/internal/features/content/source"
	"github.com/kvnode/kvnode/kv"
)

const (
	// lockLease ends a lock whose holder has crashed.
	lockLease = 15 * time.Second
	lockRetry = 20 * time.Millisecond
)

// keyLocks has the locks that this node has granted. It is safe for concurrent use.
type keyLocks struct {
	mu   sync.Mutex
	held map[lockedKey]lockHolder
}

type lockedKey struct{ table, key string }

type lockHolder struct {
	// token is the holder's random number.
	token uint64
	since time.Time
}

// answer serves opLock and opUnlock. The response has the token of the key's holder.
func (l *keyLocks) answer(r *request) response {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.held == nil {
		l.held = map[lockedKey]lockHolder{}
	}
	maps.DeleteFunc(l.held, func(_ lockedKey, h lockHolder) bool { return time.Since(h.since) > lockLease })
	key := lockedKey{r.Table, string(r.Key)}
	switch holder, isHeld := l.held[key]; {
	case r.Op == opLock && !isHeld:
		l.held[key] = lockHolder{r.Number, time.Now()}
	case r.Op == opUnlock && holder.token == r.Number:
		delete(l.held, key)
	}
	return response{Number: l.held[key].token}
}

// lockWithMajority is for going back and restoring.
func (s *Service) lockWithMajority(ctx context.Context, t *Table, key string) (unlock func(), _ error) {
	members, missing := s.membersFor(t)
	isTieWon := len(missing) == len(members) && firstOf(members).Name < slices.Min(missing)
	if len(missing) >= len(members) && !isTieWon {
		return nil, errNoLock("cannot reach "+strings.Join(missing, ", "), "try at another node, or when they are back")
	}
	unlockHere, err := s.lockKey(ctx, t.Name, key)
	if err != nil {
		return nil, err
	}
	unlockThere, err := s.lockAt(ctx, firstOf(members), t, key)
	if err != nil {
		unlockHere()
		return nil, errNoLock(fmt.Sprintf("has got no lock from %s (%v)", firstOf(members).Name, err), "try again once that is connected and upgraded")
	}
	return func() {
		unlockThere()
		unlockHere()
	}, nil
}

func errNoLock(cause, advice string) error {
	return reword.As(fmt.Sprintf("not ready: another node might make the same change, because this one %s: %s", cause, advice), kv.ErrNotReady)
}

// lockIfReachable is for an undo. The caller must have the key's lock at this node.
func (s *Service) lockIfReachable(ctx context.Context, t *Table, key string) (unlock func()) {
	members, _ := s.membersFor(t)
	unlock, err := s.lockAt(ctx, firstOf(members), t, key)
	if err != nil {
		return func() {}
	}
	return unlock
}

func firstOf(members []source.Member) source.Member {
	return slices.MinFunc(members, func(a, b source.Member) int { return strings.Compare(a.Name, b.Name) })
}

func (s *Service) lockAt(ctx context.Context, m source.Member, t *Table, key string) (unlock func(), _ error) {
	token := rand.Uint64() | 1
	ask := func(ctx context.Context, op operation) (response, error) {
		ctx, cancel := context.WithTimeout(ctx, memberTimeout)
		defer cancel()
		return s.call(ctx, m, t, request{Op: op, Table: t.Name, Key: []byte(key), Number: token})
	}
	for {
		answer, err := ask(ctx, opLock)
		switch {
		case err != nil:
			return nil, err
		case answer.Number == token:
			return func() { _, _ = ask(context.WithoutCancel(ctx), opUnlock) }, nil // or else its lease ends
		case !wait.Sleep(ctx, lockRetry):
			return nil, ctx.Err()
		}
	}
}

package spaces

// A restore writes the keys of spaces before their members. In between, a space that was deleted since the backup still
// counts as deleted, and a node would erase its restored keys. So no node erases while a restore has a row in the table.

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/kv"
)

// The row of a restore is renewed, and expires if its node dies.
const pauseTTL, pauseRenewal = 5 * time.Minute, 10 * time.Second

// Epoch returns the Position.Epoch of this node's copy of the members.
func (s *Service) Epoch() string {
	at, _ := s.mirror.current(s.Issuer)
	return at.Epoch
}

// IsEmpty reports whether the table of members is known to have no rows.
func (s *Service) IsEmpty(ctx context.Context) bool {
	hasRows, err := s.hasRows(ctx, "")
	return err == nil && !hasRows
}

func (s *Service) hasRows(ctx context.Context, prefix string) (bool, error) {
	return transact(ctx, Caller{Service: s}, func(t *txn) (bool, error) {
		return len(scan[struct{}](t, kv.Query{Prefix: prefix, Limit: 1})) > 0, nil
	})
}

// PauseErasing keeps all nodes from erasing deleted spaces until resume is called. A failure is logged and retried,
// because the restore may be the remedy for it, as when the strong tables are full.
func (s *Service) PauseErasing(ctx context.Context, log *slog.Logger) (resume func()) {
	if s.Confirm(ctx) != nil && s.Ready() != nil {
		return func() {}
	}
	key := restoreRows + newID()
	write := func(do func(*txn)) {
		limited, cancel := context.WithTimeout(context.WithoutCancel(ctx), pauseRenewal)
		defer cancel()
		err := changeOnly(kv.WithCallOptions(limited, kv.CallOptions{}), Caller{Service: s}, nil, func(t *txn) error {
			do(t)
			return nil
		})
		if err != nil {
			log.Warn("the erasure of deleted spaces could not be paused or resumed: check the keys of those that the restore brings back", "error", err)
		}
	}
	renew := func(t *txn) { t.putFor(key, struct{}{}, pauseTTL) }
	write(renew)
	if len(s.mirror.deletions()) > 0 {
		wait.Sleep(ctx, eraseDelay) // a node may just have begun to erase
	}
	paused, cancel := context.WithCancel(ctx)
	var renewals sync.WaitGroup
	renewals.Go(func() {
		for wait.Sleep(paused, pauseRenewal) {
			write(renew)
		}
	})
	return func() {
		cancel()
		renewals.Wait()
		write(func(t *txn) { t.delete(key) })
	}
}

// mayErase reports whether a space is still deleted. It fails during a restore.
func (s *Service) mayErase(ctx context.Context, id string) (bool, error) {
	switch isPaused, err := s.hasRows(ctx, restoreRows); {
	case err != nil:
		return false, err
	case isPaused:
		return false, errRestoring
	}
	err := s.Confirm(ctx) // only now, since a restore may just have ended
	return err == nil && s.mirror.isDeleted(id), err
}

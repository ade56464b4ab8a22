package engine

import (
	"context"
	"errors"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/internal/base/format/fieldstamp"
	"github.com/kvnode/kvnode/internal/features/history"
)

// historyStamper implements history.Stamper for one undo.
type historyStamper struct {
	listChanges func(*history.Edit) ([]fieldstamp.Change, error)
	handler     func(history.Stamps) history.Handler
}

func (s historySource) Stamper(ctx context.Context, h *history.Table, undone *history.Edit) history.Stamper {
	sh := s.e.shared
	t, err := sh.store.table(h.Name)
	if err != nil || !t.writesStamps() {
		return nil
	}
	handler := sh.stampHandler(ctx, t)
	if handler == nil {
		return nil
	}
	return historyStamper{
		handler: func(stamps history.Stamps) history.Handler { return s.e.undoHandler(ctx, t, undone, stamps) },
		listChanges: func(e *history.Edit) ([]fieldstamp.Change, error) {
			checker := sh.checkerOf(ctx, t)
			endTurn, err := checker.takeTurn(ctx)
			if err != nil {
				return nil, err
			}
			defer endTurn()
			changes, fuel, err := handler.ListChanges(ctx, e.Key, e.Base, e.Value)
			checker.charge(time.Duration(fuel / fuelPerNanosecond))
			return changes, err
		},
	}
}

func (s historyStamper) Handler(stamps history.Stamps) history.Handler { return s.handler(stamps) }

func (s historyStamper) StampsOf(e *history.Edit, read clock.Timestamp) (fieldstamp.List, error) {
	changes, err := s.listChanges(e)
	switch {
	case errors.Is(err, fieldstamp.ErrNotListed):
		return "", nil
	case err != nil:
		return "", err
	}
	earliest := e.Time // each attempt of a device has the time of the edit
	if e.Device == "" {
		earliest = merge.EarliestAttempt(read, e.Accepted)
	}
	var stamps fieldstamp.Union
	stamps.AddEdit(changes, e.Time, earliest)
	return stamps.List(), nil
}

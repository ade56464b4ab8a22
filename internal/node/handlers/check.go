package handlers

import (
	"context"
	"errors"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/model/writecheck"
	"github.com/kvnode/kvnode/plugins"
)

var _ writecheck.Handler = handler{}

// CheckWrite implements writecheck.Handler.
func (h handler) CheckWrite(ctx context.Context, w writecheck.Write) (writecheck.Result, error) {
	w.Config = h.config
	return checkResult(h.module.CheckWrite(ctx, w))
}

// checkResult gives a trap the engine's type.
func checkResult(result writecheck.Result, err error) (writecheck.Result, error) {
	if trap, isTrap := errors.AsType[*plugins.Trap](err); isTrap {
		return writecheck.Result{Fuel: trap.Fuel}, &engine.Trap{Reason: trap.Reason, Fuel: trap.Fuel}
	}
	return result, err
}

package handlers

import (
	"context"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/model/writecheck"
)

var (
	_ engine.ShapeHandler = handler{}
	_ engine.ShapeChecker = handler{}
)

// Shape implements engine.ShapeHandler.
func (h handler) Shape() int { return h.module.Info().Shape }

// Upgrade implements engine.ShapeHandler.
func (h handler) Upgrade(ctx context.Context, key string, value []byte) (_ []byte, fuel uint64) {
	upgraded, err := h.module.Upgrade(ctx, []byte(key), h.config, value)
	if err != nil || upgraded.Failure != "" {
		return value, upgraded.Fuel
	}
	return upgraded.Values[0], upgraded.Fuel
}

// CheckShape implements engine.ShapeChecker.
func (h handler) CheckShape(ctx context.Context, key string, value []byte) (writecheck.Result, error) {
	upgraded, err := h.module.Upgrade(ctx, []byte(key), h.config, value)
	return checkResult(writecheck.Result{Refusal: upgraded.Failure, Fuel: upgraded.Fuel}, err)
}

package handlers

import (
	"context"

	"github.com/kvnode/kvnode/engine"
)

var _ engine.ShapeHandler = handler{}

// Shape implements engine.ShapeHandler.
func (h handler) Shape() int { return h.module.Info().Shape }

// Upgrade implements engine.ShapeHandler.
func (h handler) Upgrade(ctx context.Context, key string, value []byte) []byte {
	upgraded, err := h.module.Upgrade(ctx, []byte(key), h.config, value)
	if err != nil || upgraded.Failure != "" {
		return value
	}
	return upgraded.Values[0]
}

package engine

import (
	"context"
	"errors"
	"fmt"

	"github.com/kvnode/kvnode/internal/model/push"
)

var errUnexpanded = errors.New("send the write in another encoding")

// expandPushed makes a write whole if it has a patch, or only the name of its base.
func (e *Engine) expandPushed(ctx context.Context, t *table, w *push.Write) error {
	if w.Encoding == push.Whole {
		return nil
	}
	key, read := w.Key, w.Context
	if err := w.Expand(func(isBase func([]byte) bool) []byte { return e.findValue(ctx, t, key, read, isBase) }); err != nil {
		return fmt.Errorf("%w: %w", errUnexpanded, err)
	}
	return nil
}

package engine

// A document that a plugin cannot upgrade leaves every merge of its key unresolved. One end user could block the edits of
// others with it, or a holder her own removal. A plugin's check refuses such a value, and this does in a table without one.

import (
	"context"
	"fmt"
	"time"

	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/internal/model/writecheck"
	"github.com/kvnode/kvnode/kv"
)

// ShapeChecker is a LoadedHandler that can tell whether it upgrades a value. A trap is an error of the type *Trap.
type ShapeChecker interface {
	CheckShape(ctx context.Context, key string, value []byte) (writecheck.Result, error)
}

// shapeCheck refuses a value that a table's plugin cannot upgrade.
type shapeCheck func(ctx context.Context, c valueChecker, key string, value []byte) error

// shapeCheckOf returns nil if a table needs none.
func (sh *sharedState) shapeCheckOf(t *table, rec catalogue.Handler) shapeCheck {
	if rec.Disabled || t.checks.isActive.Load() || !sh.loader.sectionsOf(rec.SHA256).hasShape {
		return nil
	}
	return func(ctx context.Context, c valueChecker, key string, value []byte) error {
		loaded, err := sh.loader.load(ctx, rec)
		if err != nil {
			return postponed(err)
		}
		if handler, ok := loaded.(ShapeChecker); ok {
			return c.checkShape(ctx, handler, key, value)
		}
		return nil
	}
}

func (c valueChecker) checkShape(ctx context.Context, handler ShapeChecker, key string, value []byte) error {
	endTurn, err := c.takeTurn(ctx)
	if err != nil {
		return err
	}
	defer endTurn()
	result, err := handler.CheckShape(ctx, key, value)
	c.charge(time.Duration(result.Fuel / fuelPerNanosecond))
	if trap, isTrap := asTrap(err); isTrap {
		result.Refusal = "the plugin has crashed while upgrading it: " + trap.Reason
	} else if err != nil {
		return postponed(err)
	}
	if result.Refusal != "" {
		return fmt.Errorf("%w for key %.64q: %.200s", kv.ErrInvalidValue, key, validText(result.Refusal))
	}
	return nil
}

package gateway

import (
	"context"
	"errors"
	"fmt"

	"github.com/kvnode/kvnode/internal/base/caller"
	"github.com/kvnode/kvnode/internal/users/access"
)

// SkippingCheck returns the context for writes to one table that its plugin does not check. It needs the right to replace
// that plugin, so it lets nobody store anything that they could not store otherwise.
func (v View) SkippingCheck(ctx context.Context, table string) (context.Context, error) {
	_, err := v.checkAtNode(Activate, table)
	if errors.Is(err, access.ErrForbidden) {
		err = fmt.Errorf("%w; only an administrator of a table may skip its check", err)
	}
	if err != nil {
		return nil, err
	}
	return caller.SkippingCheck(ctx), nil
}

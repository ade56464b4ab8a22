package httpserver

import (
	"errors"
	"fmt"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/internal/server/gateway"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/internal/users/spaces"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// fromGateway translates the errors for which the gateway and package spaces have their own values.
func fromGateway(err error) error {
	switch {
	case errors.Is(err, gateway.ErrNotImplemented):
		return fmt.Errorf("%w: this server's store does not implement the operation", rest.ErrNoResource)
	case errors.Is(err, spaces.ErrForbidden):
		return reword.As(err.Error(), access.ErrForbidden)
	case errors.Is(err, spaces.ErrBadRequest):
		return reword.As(err.Error(), rest.ErrBadRequest)
	}
	return err
}

func newErrorJSON(err error) *httpwire.ErrorJSON {
	j := &httpwire.ErrorJSON{Code: codeOf(err), Message: err.Error(), Refused: httpwire.NewRefusedJSON(err, codeOf)}
	if j.Refused == nil && errors.Is(err, kv.ErrDiskFull) {
		j.Cause = httpwire.CauseDiskFull
	}
	if j.Refused == nil && errors.Is(err, kv.ErrMemoryFull) {
		j.Cause = httpwire.CauseMemoryFull
	}
	if errors.Is(err, kv.ErrIndexBuilding) {
		j.Cause = httpwire.CauseIndexBuilding
	}
	if httpwire.IsChangedAtDevice(err) {
		j.Cause = httpwire.CauseKeyChanged
	}
	if failure, ok := errors.AsType[*kv.FunctionError](err); ok {
		j.Reason, j.SHA256 = failure.Reason, failure.SHA256
	}
	return j
}

func codeOf(err error) string { return rest.ProblemOf(err).Code }

package plugins

import (
	"context"
	"errors"
	"fmt"
	"unicode/utf8"

	"github.com/kvnode/kvnode/internal/base/meter"
	"github.com/kvnode/kvnode/plugins/abi"
)

// MaxConfigBytes is the longest handler configuration.
const MaxConfigBytes = abi.MaxConfigBytes

// CheckConfig asks the module whether it accepts a handler configuration. An empty one is always
// accepted, without a call. The call has the limits of a conflict, and ends the same way on every
// node. For a module that has rules and does not export check_config, the configuration has further rules.
//
// It returns ErrHandlerConfig if the configuration is too long or not UTF-8, if the module does not
// export check_config, or if that function rejects it or traps. It returns ErrHost if this node
// cannot run the call now.
func (m *Module) CheckConfig(ctx context.Context, config []byte) error {
	switch {
	case len(config) == 0:
		return nil
	case len(config) > MaxConfigBytes:
		return fmt.Errorf("%w: it has %d bytes, at most %d are allowed", ErrHandlerConfig, len(config), MaxConfigBytes)
	case !utf8.Valid(config):
		return fmt.Errorf("%w: it is not UTF-8 text", ErrHandlerConfig)
	case m.takesTableRules():
		return m.checkTableRules(ctx, config)
	case m.configErr != nil:
		return m.configErr
	}
	f := abi.Frame{Config: config}
	err := m.withPristine(ctx, f.Size(), func(i *instance) error { return i.checkConfig(&f, &m.limits) })
	if trap, ok := errors.AsType[*Trap](err); ok {
		return fmt.Errorf("%w: %s trapped: %s", ErrHandlerConfig, abi.ExportCheckConfig, trap.Reason)
	}
	return err
}

// acceptsConfig returns ErrHandlerConfig unless the module exports check_config. Load does not
// require the right type, because an older module may use the name for anything.
func acceptsConfig(info *meter.Info) error {
	switch err := checkFunction(info, abi.ExportCheckConfig, "i:i"); {
	case errors.Is(err, ErrExport):
		return fmt.Errorf("%w: the module accepts none, because it does not export %s: leave the configuration out", ErrHandlerConfig, abi.ExportCheckConfig)
	case err != nil:
		return fmt.Errorf("%w: %s", ErrHandlerConfig, err.Error())
	}
	return nil
}

// checkConfig calls check_config on a frame, which always fits in the initial buffer. It returns
// ErrHandlerConfig, ErrHost or a *Trap.
func (i *instance) checkConfig(f *abi.Frame, limits *Limits) error {
	i.grant(limits, f.Size())
	f.Encode(i.bytes()[i.frame:], i.frame)
	result, err := i.call(i.module.ExportedFunction(abi.ExportCheckConfig), i.frame)
	status := abi.Status(result)
	if err != nil || status == abi.StatusDone {
		return err
	}
	reply, err := abi.DecodeReply(i.bytes(), i.frame, status)
	if err != nil {
		return i.malformedAnswer(err)
	}
	if reason := message(reply); reason != "" {
		return fmt.Errorf("%w: %s", ErrHandlerConfig, reason)
	}
	return fmt.Errorf("%w: the module rejected it without a reason", ErrHandlerConfig)
}

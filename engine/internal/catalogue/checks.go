package catalogue

import "github.com/kvnode/kvnode/internal/base/private"

// The records of a module that exports check_write say so. A node that lacks the module's bytes can then postpone the
// writes that it would check, and no others. Only this module can reach the field; see package private.
type (
	privateHandler struct{ Owner Handler }
	privatePlugin  struct{ Owner Plugin }

	handlerMethods = private.Methods[privateHandler]
	pluginMethods  = private.Methods[privatePlugin]
)

// Only other packages use these fields, through private.Of, which the linter cannot see.
var (
	_ = Handler{}.handlerMethods
	_ = Plugin{}.pluginMethods
)

// ChecksWrites reports whether the handler's module exports check_write.
func (w privateHandler) ChecksWrites() bool { return w.Owner.checksWrites }

// WithCheck returns the record of a module that exports check_write.
func (w privatePlugin) WithCheck() Plugin {
	w.Owner.checksWrites = true
	return w.Owner
}

package engine

import "github.com/kvnode/kvnode/internal/base/private"

// These types have the methods that only this module calls; see package private.
type (
	privateConfig      struct{ Owner *Config }
	privateEngine      struct{ Owner *Engine }
	privateDriver      struct{ Owner *Driver }
	privateTableReader struct{ Owner TableReader }

	configMethods      = private.Methods[privateConfig]
	engineMethods      = private.Methods[privateEngine]
	driverMethods      = private.Methods[privateDriver]
	tableReaderMethods = private.Methods[privateTableReader]
)

// Only other packages use these fields, through private.Of, which the linter cannot see.
var (
	_ = Config{}.configMethods
	_ = Engine{}.engineMethods
	_ = Driver{}.driverMethods
	_ = TableReader{}.tableReaderMethods
)

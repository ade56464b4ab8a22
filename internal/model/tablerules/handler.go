package tablerules

import (
	"fmt"
	"unicode/utf8"

	"github.com/kvnode/kvnode/kv"
)

// CheckHandlerConfig refuses, with kv.ErrBadOption, a handler configuration that is too long or is not
// text. nil is valid.
func CheckHandlerConfig(config *string) error {
	switch {
	case config == nil:
	case len(*config) > kv.MaxHandlerConfigBytes:
		return fmt.Errorf("%w: handler configuration: it has %d bytes: shorten it to at most %d", kv.ErrBadOption, len(*config), kv.MaxHandlerConfigBytes)
	case !utf8.ValidString(*config):
		return fmt.Errorf("%w: handler configuration: it is not valid UTF-8: convert it", kv.ErrBadOption)
	}
	return nil
}

// InstalledLimits returns the limits that an installation records if it is asked for l. A limit per
// byte gets its default only if the corresponding fixed limit is not given either.
func InstalledLimits(l, defaults kv.Limits) kv.Limits {
	perByte := func(asked, fixed, byDefault uint64) uint64 {
		switch {
		case asked == kv.ZeroPerByte:
			return 0
		case asked == 0 && fixed == 0:
			return byDefault
		}
		return asked
	}
	l.FuelPerByte = perByte(l.FuelPerByte, l.Fuel, defaults.FuelPerByte)
	l.MemoryPerByte = perByte(l.MemoryPerByte, l.MemoryBytes, defaults.MemoryPerByte)
	if l.Reset == kv.ResetStrict {
		l.Reset = "" // so that equal limits give equal records
	}
	return l
}

// ExactPerByte returns the limit per byte that an installation must be asked for in order to record n.
func ExactPerByte(n uint64) uint64 {
	if n == 0 {
		return kv.ZeroPerByte
	}
	return min(n, kv.ZeroPerByte-1)
}

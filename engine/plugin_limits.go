package engine

import (
	"context"
	"fmt"

	"github.com/kvnode/kvnode/internal/tablerules"
)

// earlyInitFuel is the fuel that nodes before release 13 give a module's initialization.
const earlyInitFuel = 80_000_000

// hasPerByte reports whether some limit grows with the input.
func hasPerByte(l Limits) bool { return l.FuelPerByte != 0 || l.MemoryPerByte != 0 }

// withoutPerByte returns the limits that earlier releases know.
func withoutPerByte(l Limits) Limits {
	l.FuelPerByte, l.MemoryPerByte = 0, 0
	return l
}

// installedLimits returns the limits that an installation records if it is asked for these. Earlier
// releases would ignore a limit per byte, and so trap where this one does not.
func (en *env) installedLimits(asked Limits) (Limits, error) {
	defaults := en.loader.resolver.Defaults()
	if !en.store.understands(releaseThirteen) {
		defaults = withoutPerByte(defaults)
	}
	l := tablerules.InstalledLimits(asked, defaults)
	if hasPerByte(l) {
		return l, en.requireRelease(releaseThirteen, "a limit per byte")
	}
	return l, nil
}

// checkModule describes a module, unless some member could not run it.
func (en *env) checkModule(ctx context.Context, module []byte, l Limits) (ModuleInfo, error) {
	info, err := en.loader.resolver.Check(ctx, module, l)
	if err == nil && info.InitFuel > earlyInitFuel {
		err = en.requireRelease(releaseThirteen, fmt.Sprintf("a module that needs %d fuel to initialize, which is more than %d", info.InitFuel, earlyInitFuel))
	}
	return info, err
}

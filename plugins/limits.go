package plugins

import "fmt"

// Limits bound what a handler may use. All are deterministic: a call that stays within them at one
// node does so at every node. Zero fields mean the defaults, except that a limit per byte of zero
// adds nothing.
type Limits struct {
	// MemoryBytes is the most memory of one instance, rounded down to pages of 64 KiB; default 16
	// MiB. A Go handler needs 4 MiB. Growing beyond it fails inside the handler.
	MemoryBytes uint64
	// Fuel is the budget of one call; default 20 million, about 10 milliseconds.
	Fuel uint64
	// FuelPerByte and MemoryPerByte are added to Fuel and MemoryBytes for each byte of the frame of a
	// handler's call, up to 20 billion units and 1 GiB in all. They do not apply to functions, whose
	// callers could otherwise raise the limits by sending more.
	FuelPerByte, MemoryPerByte uint64
	// InitFuel is what initialisation may use, once for each instance; default 1 billion, enough for
	// JavaScript with bundled libraries.
	InitFuel uint64
	// OutputBytes is the longest value that a handler may set, and the most that a command may set
	// in all; default 8 MiB, the longest value of a table.
	OutputBytes uint64
	// ModuleBytes is the largest module; default 16 MiB.
	ModuleBytes uint64
	// FrameBytes is the largest input; default 64 MiB. MemoryBytes is usually reached first.
	FrameBytes uint64
	// Versions is the most versions that one conflict may have; default 256.
	Versions int
	// TableEntries is the most entries of each function table; default 65536.
	TableEntries uint32
	// StackBytes is the total size of nested stack frames; default 4 MiB. The rewriter estimates
	// each frame's size, so that the maximum depth is the same everywhere. A compiled frame may be
	// up to four times its estimate.
	StackBytes uint32
	// Reset says whether an instance is restored between calls; default ResetStrict.
	Reset Reset
}

// The limits per input byte that a newly installed plugin gets by default. They are not part of
// DefaultLimits, so that a plugin that was installed without them behaves as it always has.
const (
	DefaultFuelPerByte   = 1000
	DefaultMemoryPerByte = 48
)

// DefaultLimits returns the default limits.
func DefaultLimits() Limits {
	return Limits{
		MemoryBytes:  16 << 20,
		Fuel:         20_000_000,
		InitFuel:     1_000_000_000,
		OutputBytes:  8 << 20,
		ModuleBytes:  16 << 20,
		FrameBytes:   64 << 20,
		Versions:     256,
		TableEntries: 64 << 10,
		StackBytes:   4 << 20,
		Reset:        ResetStrict,
	}
}

// Upper bounds of the limits.
const (
	pageBytes      = 64 << 10
	maxMemoryBytes = 1 << 30
	maxFuel        = 10_000_000_000
	maxCallFuel    = 20_000_000_000 // including the fuel per byte
	maxFrameBytes  = 1 << 30
	maxTable       = 1 << 20
	maxStackBytes  = 8 << 20
)

// Validate returns ErrConfig, naming the field, if a limit is too low for any handler or too high
// for a host.
func (l Limits) Validate() error {
	l = l.withDefaults()
	switch {
	case l.MemoryBytes < 2*pageBytes || l.MemoryBytes > maxMemoryBytes:
		return fmt.Errorf("%w: MemoryBytes (--memory-bytes) is %d, want 128 KiB to 1 GiB", ErrConfig, l.MemoryBytes)
	case l.Fuel > maxFuel:
		return fmt.Errorf("%w: Fuel (--fuel) is %d, want at most %d", ErrConfig, l.Fuel, uint64(maxFuel))
	case l.FuelPerByte > maxFuel:
		return fmt.Errorf("%w: FuelPerByte (--fuel-per-byte) is %d, want at most %d", ErrConfig, l.FuelPerByte, uint64(maxFuel))
	case l.MemoryPerByte > maxMemoryBytes:
		return fmt.Errorf("%w: MemoryPerByte (--memory-per-byte) is %d, want at most %d", ErrConfig, l.MemoryPerByte, maxMemoryBytes)
	case l.InitFuel > maxFuel:
		return fmt.Errorf("%w: InitFuel is %d, want at most %d", ErrConfig, l.InitFuel, uint64(maxFuel))
	case l.FrameBytes > maxFrameBytes:
		return fmt.Errorf("%w: FrameBytes is %d, want at most 1 GiB", ErrConfig, l.FrameBytes)
	case l.TableEntries > maxTable:
		return fmt.Errorf("%w: TableEntries is %d, want at most %d", ErrConfig, l.TableEntries, maxTable)
	case l.StackBytes > maxStackBytes:
		return fmt.Errorf("%w: StackBytes is %d, want at most 8 MiB", ErrConfig, l.StackBytes)
	case l.Reset != ResetStrict && l.Reset != ResetNone:
		return fmt.Errorf("%w: Reset (--reset) is %.20q, want %q or %q", ErrConfig, l.Reset, ResetStrict, ResetNone)
	case l.Versions < 2:
		return fmt.Errorf("%w: Versions is %d, want at least 2", ErrConfig, l.Versions)
	}
	return nil
}

// FuelFor returns the fuel limit of a handler's call whose frame has the given size; see
// [Input.Size]. l must be valid.
func (l Limits) FuelFor(frameBytes uint64) uint64 {
	l = l.withDefaults()
	return l.fuelFor(min(frameBytes, maxFrameBytes))
}

// fuelFor is FuelFor for limits with their defaults. The upper bounds rule out an overflow.
func (l *Limits) fuelFor(frameBytes uint64) uint64 {
	return min(l.Fuel+l.FuelPerByte*frameBytes, maxCallFuel)
}

// memoryFor is like fuelFor, but returns the memory limit, a whole number of pages.
func (l *Limits) memoryFor(frameBytes uint64) uint64 {
	return min(l.MemoryBytes+l.MemoryPerByte*frameBytes, maxMemoryBytes) / pageBytes * pageBytes
}

// withDefaults fills the zero fields.
func (l Limits) withDefaults() Limits {
	d := DefaultLimits()
	orElse(&l.MemoryBytes, d.MemoryBytes)
	orElse(&l.Fuel, d.Fuel)
	orElse(&l.InitFuel, d.InitFuel)
	orElse(&l.OutputBytes, d.OutputBytes)
	orElse(&l.ModuleBytes, d.ModuleBytes)
	orElse(&l.FrameBytes, d.FrameBytes)
	orElse(&l.Versions, d.Versions)
	orElse(&l.TableEntries, d.TableEntries)
	orElse(&l.StackBytes, d.StackBytes)
	orElse(&l.Reset, d.Reset)
	return l
}

// orElse sets a field that is zero.
func orElse[T comparable](field *T, value T) {
	var zero T
	if *field == zero {
		*field = value
	}
}

package check

import (
	"context"
	"fmt"
	"math"
	"strings"

	"github.com/kvnode/kvnode/plugins"
)

// maxScaled is the value size, in bytes, up to which a handler must not trap.
const maxScaled = maxHostile

// measurement is the result for a conflict of two large values.
type measurement struct {
	// bytes is the size of each value, and frameBytes that of the whole input.
	bytes            int
	frameBytes, fuel uint64
	// start is the beginning of the first value.
	start string
	// trap is the reason of a trap, refusal the text of an error.
	trap, refusal string
	refused       bool
}

func (s measurement) answered() bool { return s.trap == "" && !s.refused }

// fuelPerByte returns the fuel for each byte of the frame, rounded up, or 0 if nothing was measured.
func (s measurement) fuelPerByte() uint64 {
	if s.frameBytes == 0 {
		return 0
	}
	return (s.fuel + s.frameBytes - 1) / s.frameBytes
}

// measurementOf describes the outcome of a conflict of two large values.
func measurementOf(in plugins.Input, o outcome) measurement {
	s := measurement{bytes: min(len(in.Versions[0].Value), len(in.Versions[1].Value)), frameBytes: in.Size(), fuel: o.ownFuel, trap: o.trap}
	s.start = fmt.Sprintf("%.60q", in.Versions[0].Value)
	if s.refused = o.trap == "" && o.verdict.Kind == plugins.Failed; s.refused {
		s.refusal = o.verdict.Message
	}
	return s
}

// testScale requires that values of up to maxScaled do not trap, and that fuel does not grow much
// faster than size. It also measures larger values. Its calls are left out of the fuel statistics.
func testScale(ctx context.Context, k *checker, in plugins.Input) (finding, error) {
	if n := len(k.scale); n > 0 && k.scale[n-1].trap != "" {
		return finding{}, nil
	}
	o, err := k.callOn(ctx, k.subject.Reused, in)
	if err != nil {
		return finding{}, err
	}
	s := measurementOf(in, o)
	k.scale = append(k.scale, s)
	if err := k.measureNeed(ctx, in, o); err != nil {
		return finding{}, err
	}
	switch {
	case s.answered():
		return tested(k.checkGrowthRate()), nil
	case s.trap != "" && s.bytes < 2*maxScaled:
		return tested(fmt.Sprintf("two values of %s: %s", kib(s.bytes), s.trap)), nil
	default:
		return finding{}, nil
	}
}

// The fuel for repeating a call that ran out: enough for JavaScript, but for a few seconds at most.
const (
	ampleFuelPerByte = 16_000
	maxAmpleFuel     = 5_000_000_000
)

// measureNeed records the fuel that a conflict of large values needs, unless the handler does not
// merge them. If the call ran out of fuel, it repeats the call with more.
func (k *checker) measureNeed(ctx context.Context, in plugins.Input, o outcome) error {
	ample := min(plugins.DefaultLimits().Fuel+ampleFuelPerByte*in.Size(), maxAmpleFuel)
	if o.exhausted && o.ownFuel < ample && k.subject.WithFuel != nil {
		r, err := k.subject.WithFuel(ctx, ample)
		if err != nil {
			return err
		}
		if o, err = k.callOn(ctx, r, in); err != nil {
			return err
		}
	}
	if s := measurementOf(in, o); s.answered() {
		k.need = s
	}
	return nil
}

// maxExponent bounds the growth of fuel as a power of the size. Sorting passes, and a quadratic
// loop does not.
const maxExponent = 1.5

// checkGrowthRate returns a problem if fuel grows too fast, and otherwise "". It compares the
// largest answered values with those two steps smaller, so that one-off costs such as heap growth
// matter little.
func (k *checker) checkGrowthRate() string {
	var sizes []measurement
	for _, s := range k.scale {
		if s.answered() {
			sizes = append(sizes, s)
		}
	}
	const steps = 2
	if len(sizes) <= steps {
		return ""
	}
	small, large := sizes[len(sizes)-1-steps], sizes[len(sizes)-1]
	times := float64(large.bytes) / float64(small.bytes)
	if float64(large.fuel) <= float64(small.fuel)*math.Pow(times, maxExponent) {
		return ""
	}
	return fmt.Sprintf("fuel grows much faster than values: two of %s take %d units, two of %s take %d",
		kib(small.bytes), small.fuel, kib(large.bytes), large.fuel)
}

// scaleNote describes the handler's range: the largest values that it merges, the size from which
// it refuses them, and any trap beyond maxScaled.
func (k *checker) scaleNote() string {
	var texts []string
	refused := ""
	for _, s := range k.scale {
		switch {
		case s.answered():
			texts, refused = []string{fmt.Sprintf("two values of %s use %d %% of the fuel", kib(s.bytes), 100*s.fuel/k.subject.Limits.FuelFor(s.frameBytes))}, ""
		case s.refused && refused == "":
			refused = fmt.Sprintf("refused from %s on: %q", kib(s.bytes), truncate(s.refusal, shortProblem))
			texts = append(texts, refused)
		case s.trap != "" && s.bytes >= 2*maxScaled:
			texts = append(texts, fmt.Sprintf("with two values of %s it traps", kib(s.bytes)))
		}
	}
	return strings.Join(texts, ", ")
}

// kib formats a size in KiB.
func kib(bytes int) string { return fmt.Sprintf("%d KiB", bytes>>10) }

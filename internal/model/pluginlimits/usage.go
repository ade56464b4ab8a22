package pluginlimits

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/kvnode/kvnode/kv"
)

// The values of kv.NearLimit.Limit.
const (
	Fuel      = "fuel"
	Memory    = "memory"
	Output    = "output_bytes"
	ValueSize = "max_value_bytes"
)

const (
	// nearPercent is the share of a limit from which a call is near it.
	nearPercent = 80
	// peakLifetime is how long such a call is remembered.
	peakLifetime = 24 * time.Hour
	// Headroom is the factor between what a check measures and the limits that it writes.
	Headroom = 2
	// smallInputBytes is the input size up to which a call's cost counts as fixed.
	smallInputBytes = 2000
)

// Peaks remembers the calls of one module that came near a limit. It is safe for concurrent use.
type Peaks struct {
	Now func() time.Time

	mu      sync.Mutex
	byLimit map[string]peak
}

type peak struct {
	percent int
	// reached is when a call has used that much, and expires is a day after the last call near the limit.
	reached, expires time.Time
}

// Note records that a call has used so much of the named limit. A nil Peaks and a limit of zero record nothing.
func (p *Peaks) Note(name string, used, limit uint64) {
	isNear := limit > 0 && 100*used >= nearPercent*limit
	if p == nil || !isNear {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.byLimit == nil {
		p.byLimit = map[string]peak{}
	}
	now, percent := p.Now(), int(100*used/limit)
	highest := p.byLimit[name]
	if percent >= highest.percent || now.Sub(highest.reached) >= peakLifetime {
		highest = peak{percent: percent, reached: now}
	}
	highest.expires = now.Add(peakLifetime)
	p.byLimit[name] = highest
}

// Recent returns the limits that calls have recently come near, without the plugin's name.
func (p *Peaks) Recent() []kv.NearLimit {
	p.mu.Lock()
	defer p.mu.Unlock()
	var near []kv.NearLimit
	for name, last := range p.byLimit {
		if p.Now().Before(last.expires) {
			near = append(near, kv.NearLimit{Limit: name, Percent: last.percent})
		}
	}
	return near
}

// Call is what one call of a handler has used.
type Call struct{ InputBytes, Fuel, MemoryBytes uint64 }

type callsKey struct{}

// Measure returns a context whose calls are appended to calls, unless they trap. They must not be concurrent.
func Measure(ctx context.Context, calls *[]Call) context.Context {
	return context.WithValue(ctx, callsKey{}, calls)
}

// Unmeasured returns a context for calls that the plugin's limits do not apply to.
func Unmeasured(ctx context.Context) context.Context {
	if ctx.Value(callsKey{}) == nil {
		return ctx
	}
	return context.WithValue(ctx, callsKey{}, nil)
}

// Record adds a call to the list of a context from Measure, and otherwise does nothing.
func Record(ctx context.Context, c Call) {
	if calls, ok := ctx.Value(callsKey{}).(*[]Call); ok {
		*calls = append(*calls, c)
	}
}

// RaisedFor returns l with each limit raised as far as needed to give all calls their headroom.
func (l Limits) RaisedFor(calls []Call, defaults kv.Limits) Limits {
	l.Fuel, l.FuelPerByte = raise(calls, func(c Call) uint64 { return c.Fuel },
		cmp.Or(l.Fuel, defaults.Fuel), cmp.Or(l.FuelPerByte, defaults.FuelPerByte))
	l.MemoryBytes, l.MemoryPerByte = raise(calls, func(c Call) uint64 { return c.MemoryBytes },
		cmp.Or(l.MemoryBytes, defaults.MemoryBytes), cmp.Or(l.MemoryPerByte, defaults.MemoryPerByte))
	return l
}

// raise returns a fixed limit that covers the small calls, and a limit per byte that covers the rest.
func raise(calls []Call, used func(Call) uint64, fixed, perByte uint64) (_, _ uint64) {
	for _, c := range calls {
		if needed := Headroom * used(c); c.InputBytes <= smallInputBytes && needed > fixed+perByte*c.InputBytes {
			fixed = roundUp(needed)
		}
	}
	for _, c := range calls {
		if needed := Headroom * used(c); needed > fixed+perByte*c.InputBytes {
			perByte = roundUp((needed-fixed)/c.InputBytes + 1)
		}
	}
	return fixed, perByte
}

// roundUp rounds up to two significant digits.
func roundUp(n uint64) uint64 {
	unit := uint64(1)
	for n/unit >= 100 {
		unit *= 10
	}
	return (n + unit - 1) / unit * unit
}

package engine

import (
	"time"

	"github.com/kvnode/kvnode/engine/replica"
)

const (
	// scrubLasts is how long a look at all data may take, and scrubInterval the least time from the
	// beginning of one to that of the next.
	scrubLasts    = 100 * time.Second
	scrubInterval = 4 * time.Second
	// These bound what one tick looks at: acknowledgements wait for it.
	leastScrubKeys, mostScrubKeys   = 64, 4096
	leastScrubBytes, mostScrubBytes = 64 << 10, 4 << 20
)

// pace is how much of the data the self-audit looks at in one tick: as little as gets it through
// in time. Within a pass it only rises.
type pace struct {
	keys  int
	bytes int64
	// until is when the data are measured again.
	until time.Time
}

// keepUp measures the data. A tick ends with its keys or its bytes, so the two share the time;
// bytes are cheap, and get a tenth of it.
func (p *pace) keepUp(now time.Time, parts []*partition) {
	keys, bytes := len(parts), int64(0)
	for _, part := range parts {
		part.look(func(r *replica.Replica) { keys, bytes = keys+r.Len(), bytes+r.Bytes() })
	}
	const ticks = int(scrubLasts / TickInterval)
	p.keys = min(max(p.keys, keys/(ticks*9/10), leastScrubKeys), mostScrubKeys)
	p.bytes = min(max(p.bytes, bytes/int64(ticks/10), leastScrubBytes), mostScrubBytes)
	p.until = now.Add(scrubInterval)
}

// after is the portion of a tick that comes so long after the one before.
func (p *pace) after(pause time.Duration) (keys int, bytes int64) {
	ticks := min(max(int(pause.Round(TickInterval)/TickInterval), 1), restTicks)
	return min(p.keys*ticks, mostScrubKeys), min(p.bytes*int64(ticks), mostScrubBytes)
}

// allowsRest says whether the ticks of a node that rests are enough.
func (p *pace) allowsRest() bool {
	return p.keys*restTicks <= mostScrubKeys && p.bytes*restTicks <= mostScrubBytes
}

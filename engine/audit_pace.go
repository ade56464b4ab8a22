package engine

import (
	"time"

	"github.com/kvnode/kvnode/engine/replica"
)

const (
	// scrubDuration is how long a look at all data may take, and scrubInterval the least time from the
	// beginning of one to that of the next.
	scrubDuration = 100 * time.Second
	scrubInterval = 4 * time.Second
	// These bound what one tick looks at: acknowledgements wait for it.
	minScrubKeys, maxScrubKeys   = 64, 4096
	minScrubBytes, maxScrubBytes = 64 << 10, 4 << 20
)

// scrubPace is how much of the data the self-audit looks at in one tick: as little as gets it through
// in time. Within a pass it only rises.
type scrubPace struct {
	keys  int
	bytes int64
	// until is when the data are measured again.
	until time.Time
}

// adjust measures the data. A tick ends with its keys or its bytes, so the two share the time;
// bytes are cheap, and get a tenth of it.
func (p *scrubPace) adjust(now time.Time, parts []*partition) {
	keys, bytes := len(parts), int64(0)
	for _, part := range parts {
		part.view(func(r *replica.Replica) { keys, bytes = keys+r.Len(), bytes+r.Bytes() })
	}
	const ticks = int(scrubDuration / TickInterval)
	p.keys = min(max(p.keys, keys/(ticks*9/10), minScrubKeys), maxScrubKeys)
	p.bytes = min(max(p.bytes, bytes/int64(ticks/10), minScrubBytes), maxScrubBytes)
	p.until = now.Add(scrubInterval)
}

// budget is the portion of a tick that comes so long after the one before.
func (p *scrubPace) budget(pause time.Duration) (keys int, bytes int64) {
	ticks := min(max(int(pause.Round(TickInterval)/TickInterval), 1), maxIdleTicks)
	return min(p.keys*ticks, maxScrubKeys), min(p.bytes*int64(ticks), maxScrubBytes)
}

// allowsIdle says whether the ticks of a node that rests are enough.
func (p *scrubPace) allowsIdle() bool {
	return p.keys*maxIdleTicks <= maxScrubKeys && p.bytes*maxIdleTicks <= maxScrubBytes
}

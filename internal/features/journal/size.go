package journal

import "github.com/kvnode/kvnode/kv"

// MaxLoadedBytes bounds the [Size] of the entries that one request reads from a log at a time, and the large
// values in the results of one replay.
const MaxLoadedBytes = 32 << 20

// maxOutcomeBytes is the size above which a kv.Outcome may lack its value.
const maxOutcomeBytes = 64 << 10

// Size returns the bytes of an entry's values and configuration as a client gets them, where each value
// counts as often as it occurs.
func Size(c *kv.Conflict) int {
	n := len(c.Value) + len(c.Config) + versionBytes(c.Versions, c.Base) + versionBytes(c.Edits, nil)
	if c.Recorded != nil {
		n += len(c.Recorded.Value)
	}
	for _, call := range c.Calls {
		n += len(call.Value) + len(call.Stamps) + versionBytes(call.Versions, call.Base)
	}
	return n
}

func versionBytes(versions []kv.Version, base *kv.Version) (n int) {
	for _, v := range versions {
		n += len(v.Value)
	}
	if base != nil {
		n += len(base.Value)
	}
	return n
}

// Replays collects the results of a replay. Beyond MaxLoadedBytes it omits their large values.
type Replays struct {
	All   []kv.Replayed
	bytes int
}

// Add appends results to All.
func (rs *Replays) Add(results []kv.Replayed) {
	for _, r := range results {
		for _, o := range []*kv.Outcome{&r.Before, &r.After} {
			if rs.bytes += len(o.Value); rs.bytes > MaxLoadedBytes && len(o.Value) > maxOutcomeBytes {
				o.Value = nil
			}
		}
		rs.All = append(rs.All, r)
	}
}

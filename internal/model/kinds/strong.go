package kinds

import (
	"cmp"
	"fmt"

	"github.com/kvnode/kvnode/kv"
)

// NormalizeStrong returns validated options in the form in which a strong table stores them. Options that are
// unset in the first argument are taken from the second.
func NormalizeStrong(o, others kv.TableOptions) kv.TableOptions {
	out := kv.TableOptions{Ack: kv.AckQuorum, Type: cmp.Or(o.Type, others.Type, kv.OrderedSet), Storage: cmp.Or(o.Storage.Canonical(), others.Storage, kv.OnDisk)}
	out.WatchPrevious = o.WatchPrevious || others.WatchPrevious
	out.Shards = normalizePolicy(o.Shards, others.Shards)
	if cmp.Or(o.Ack, others.Ack) == kv.AckAll { // a majority satisfies all other levels
		out.Ack = kv.AckAll
	}
	if ttl, _ := cmp.Or(o.TTL, others.TTL).Duration(); ttl != kv.Forever {
		out.TTL = kv.TTLOf(ttl)
	}
	return out
}

// normalizePolicy is like NormalizeStrong.
func normalizePolicy(p, others kv.ShardPolicy) kv.ShardPolicy {
	if p.IsZero() {
		return others
	}
	return kv.ShardPolicy{
		Min: cmp.Or(p.Min, others.Min, 1), Max: cmp.Or(p.Max, others.Max), Separator: cmp.Or(p.Separator, others.Separator),
		Keys:  cmp.Or(p.Keys, others.Keys, kv.NoShardLimit),
		Bytes: cmp.Or(p.Bytes, others.Bytes, kv.DefaultShardBytes),
		Load:  cmp.Or(p.Load, others.Load, kv.NoShardLimit),
	}
}

// CheckSharded returns an error if normalized options do not fit together.
func CheckSharded(o kv.TableOptions) error {
	switch {
	case o.Shards.IsZero():
		return nil
	case o.Shards.Max == 0:
		return fmt.Errorf("%w: a sharded table needs its maximum number of shards: add --shards 1..16", kv.ErrBadOption)
	}
	return cmp.Or(Sharded.CheckExcluded(o), CheckShardPolicy(o.Shards))
}

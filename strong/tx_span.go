package strong

import "github.com/kvnode/kvnode/strong/shard"

// DependOn makes the commit conflict with any write to the span, as a full scan would, without
// reading it. It is for callers that keep their own summary of keys that do not expire.
//
// The returned view does not include the transaction's own writes. It belongs to the transaction,
// and is valid until the next method call on tx.
func (tx *Tx) DependOn(s shard.Span) (*shard.View, error) {
	if !tx.prepare() {
		return nil, tx.err
	}
	tx.ranges = append(tx.ranges, s)
	return tx.view(), nil
}

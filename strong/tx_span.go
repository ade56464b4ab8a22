package strong

import "github.com/kvnode/kvnode/strong/shard"

// DependOn makes the transaction depend on every write to a span, as a whole scan would, without reading
// it. It is for callers that keep their own summary of keys that do not expire. The view lacks the
// transaction's own writes; it belongs to the transaction, and is valid until the next call of a method.
func (tx *Tx) DependOn(s shard.Span) (*shard.View, error) {
	if !tx.prepare() {
		return nil, tx.err
	}
	tx.ranges = append(tx.ranges, s)
	return tx.view(), nil
}

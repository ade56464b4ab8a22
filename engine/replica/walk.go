package replica

import "iter"

// IsOrdered reports whether the replica keeps a sorted index; see [Options].
func (r *Replica) IsOrdered() bool { return r.options.Ordered }

// Between yields the keys in the range [from, to), in ascending or descending order. An empty to
// means no upper bound. Keys without a value are included. The replica must be ordered.
func (r *Replica) Between(from, to string, reverse bool) iter.Seq[string] {
	tree := &r.objects.order.keys
	return func(yield func(string) bool) {
		down := func(key string) bool { return key == to || key >= from && yield(key) }
		switch {
		case !reverse:
			tree.Ascend(from, func(key string) bool { return (to == "" || key < to) && yield(key) })
		case to == "":
			tree.Reverse(down)
		default:
			tree.Descend(to, down)
		}
	}
}

// Behind yields the keys that follow last in hash order, which is the same on all replicas. last
// need not exist; if it is empty, all keys are yielded. Keys without a value are included.
func (r *Replica) Behind(last string) iter.Seq[string] {
	var from hashedKey
	if last != "" {
		from = hashed(last)
	}
	return func(yield func(string) bool) {
		r.objects.trie.ascend(from.keyHash, func(k slot) bool { return !from.isBefore(k.hashedKey()) || yield(k.key()) })
	}
}

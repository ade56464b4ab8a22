package replica

import "iter"

// IsOrdered reports whether the replica has its keys in order; see Options.
func (r *Replica) IsOrdered() bool { return r.options.Ordered }

// Between yields the keys from one on that are less than another, in key order or against it. An
// empty to is no bound. Keys without a value are among them. The replica must be ordered.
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

// Behind yields the keys that follow one, which need not be there, in an order that all replicas
// share; all keys for the empty one. Keys without a value are among them.
func (r *Replica) Behind(last string) iter.Seq[string] {
	var from hashedKey
	if last != "" {
		from = hashed(last)
	}
	return func(yield func(string) bool) {
		r.objects.trie.ascend(from.keyHash, func(k slot) bool { return !from.isBefore(k.hashedKey()) || yield(k.key()) })
	}
}

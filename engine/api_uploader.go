package engine

import "github.com/kvnode/kvnode/engine/replica"

// IsWrittenBy reports whether this node has a key, and knows that the user has written all of its values.
func (p privateEngine) IsWrittenBy(table, key, user string) bool {
	sh := p.Owner.shared
	t, err := sh.store.table(table)
	if err != nil {
		return false
	}
	var hasValue bool
	for _, v := range t.partition(key).versions(key) {
		if v.Deleted {
			continue
		}
		writer := replica.TagOf(v.Stamp).Among(sh.authorsOf(v.Dot.Actor).Users)
		if author := v.Author(); author.IsNamed() {
			writer = author.User
		}
		if writer != user {
			return false
		}
		hasValue = true
	}
	return hasValue
}

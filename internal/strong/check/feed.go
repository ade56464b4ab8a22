package check

import (
	"cmp"
	"fmt"
)

// Change is an event that a watcher receives. The workload must never write the same value to a key
// twice.
type Change[K cmp.Ordered] struct {
	Key     K
	Version uint64
	Value   string
	IsGone  bool
}

// Feed checks that changes arrive exactly once, ordered by version and then by key. The zero value
// is ready to use.
type Feed[K cmp.Ordered] struct {
	last Change[K]
	seen map[Change[K]]bool // without versions
}

// Take checks the next change of a watcher that has already seen everything up to version at.
func (f *Feed[K]) Take(c Change[K], at uint64) error {
	last, write := f.last, Change[K]{Key: c.Key, Value: c.Value}
	f.last = c
	switch {
	case c.Version <= at || c.Version < last.Version || c.Version == last.Version && c.Key <= last.Key:
		return fmt.Errorf("a watcher at %d sees version %d of %v after version %d of %v", at, c.Version, c.Key, last.Version, last.Key)
	case c.IsGone:
		return nil
	case f.seen[write]:
		return fmt.Errorf("a write of %v is applied again as version %d", c.Key, c.Version)
	case f.seen == nil:
		f.seen = map[Change[K]]bool{}
	}
	f.seen[write] = true
	return nil
}

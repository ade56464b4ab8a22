package quota

import "sync"

// Pending adds up what the writes in progress are about to add, so that they cannot all take the same room. The zero
// Pending is ready, and safe for concurrent use.
type Pending struct {
	mu       sync.Mutex // guards the fields below
	prefixes map[[2]string]Size
	all      Size
}

// Add adds a change, and returns the sums for the prefix and for all.
func (p *Pending) Add(table, prefix string, change Size) (own, all Size) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.prefixes == nil {
		p.prefixes = map[[2]string]Size{}
	}
	name := [2]string{table, prefix}
	own = p.prefixes[name].Plus(change)
	p.all = p.all.Plus(change)
	if own == (Size{}) {
		delete(p.prefixes, name)
	} else {
		p.prefixes[name] = own
	}
	return own, p.all
}

package publisher

// NumActive counts the connections at which the next step will look.
func (p *Publisher) NumActive() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.ring.active)
}

package strong

// A node's gauge of its memory. Its caches and buffers shrink with its limit; see shard.Host.

// memoryBytes estimates what the core keeps in memory.
func (c *Core) memoryBytes() int64 {
	bytes := c.host.Disc.Bytes()
	for _, g := range c.groups {
		if g.replica != nil {
			bytes += g.replica.MemoryBytes()
		}
	}
	if c.multi != nil {
		bytes += c.multi.viewClient.reserved
	}
	return int64(bytes)
}

// measure updates the node's gauge, once in each tick.
func (n *Node) measure() {
	if n.core.host.Memory != nil && n.measuredTick != n.core.ticks {
		n.measuredTick = n.core.ticks
		n.coreBytes.Store(n.core.memoryBytes())
	}
}

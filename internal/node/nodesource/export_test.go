package nodesource

// TakeNumHashed returns the number of keys that have been hashed since the last call.
func (c *SumCache) TakeNumHashed() int { return int(c.numHashed.Swap(0)) }

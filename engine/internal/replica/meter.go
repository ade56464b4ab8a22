package replica

// meter is told what each key takes. It must not call the replica, or retain its arguments.
type meter interface {
	// CountVersions replaces the versions of a key. Either list may be empty.
	CountVersions(key string, old, next []Version)
	// CountHistory adds to the memory of a key's ancestors and records.
	CountHistory(key string, change int64)
}

// SetMeter takes all keys off the previous meter, and tells m of them and of their further changes. m may be nil.
func (r *Replica) SetMeter(m meter) {
	if r.meter == nil && m == nil {
		return
	}
	var buf [1]Version
	for k := range r.objects.trie.within(span{}) {
		if !r.countSpilled(r.meter, k.cell, -1) {
			countKey(r.meter, k.key(), r.objects.versions(k.cell, &buf), nil)
		}
		if !r.countSpilled(m, k.cell, 1) {
			countKey(m, k.key(), nil, r.objects.versions(k.cell, &buf))
		}
	}
	r.meter = m
	r.threeWay.edits.SetMeter(m)
}

// sizeMeter is a meter that needs only the size of a spilled value.
type sizeMeter interface {
	// CountSize adds a key with one value, or removes it if sign is -1.
	CountSize(key string, valueBytes, sign int)
}

// countSpilled counts a cell without reading its value, and reports whether that has been enough.
func (r *Replica) countSpilled(m meter, c *cell, sign int) bool {
	if bySize, ok := m.(sizeMeter); ok && c.isSpilled() {
		bySize.CountSize(c.key(), r.objects.spilled(c).at.valueLen, sign)
		return true
	}
	return m == nil
}

func countKey(m meter, key string, old, next []Version) {
	if m != nil {
		m.CountVersions(key, old, next)
		m.CountHistory(key, ancestorMemory(next)-ancestorMemory(old))
	}
}

func ancestorMemory(vs []Version) (n int64) {
	var previous *Ancestry
	for i := range vs {
		if v := &vs[i]; v.hasAncestors() {
			n += v.memory(previous) - allocated(len(v.Value))
			previous = v.Past
		}
	}
	return n
}

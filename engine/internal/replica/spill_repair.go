package replica

import "iter"

// The sender of a transfer does not read spilled values under the lock. When an answer reaches one, it lists as many as
// still fit, and stops. The caller loads those, and continues the answer. They never return to their cells.

// planLoads is the part of a Plan that deals with spilled values.
type planLoads struct {
	isOn   bool
	wanted []Spilled
	loaded map[string]LoadedValue
}

// LoadedValue is a spilled version with the result of [Spilled.With], which is zero if that has failed.
type LoadedValue struct {
	Spilled Spilled
	Version Version
}

// LoadFirst makes [Replica.Answer] stop at spilled values. The caller must check TakeWanted after each call.
func (p *Plan) LoadFirst() { p.loads.isOn = true }

// TakeWanted returns the values that must be passed to Provide before the answer can continue.
func (p *Plan) TakeWanted() (wanted []Spilled) {
	wanted, p.loads.wanted = p.loads.wanted, nil
	return wanted
}

// Provide gives the plan the values that it has wanted.
func (p *Plan) Provide(values []LoadedValue) {
	p.loads.loaded = make(map[string]LoadedValue, len(values))
	for _, v := range values {
		p.loads.loaded[v.Spilled.key] = v
	}
}

// DropLoaded frees those values, after their answer has been encoded.
func (p *Plan) DropLoaded() {
	if p.loads.loaded != nil {
		p.loads.loaded, p.buffer = nil, Buffer{}
	}
}

// providedFor returns what the caller has loaded for a spilled cell.
func (r *Replica) providedFor(p *Plan, c *cell) (Version, bool) {
	s := r.objects.spilled(c)
	v, ok := p.loads.loaded[s.key]
	return v.Version, ok && v.Spilled.isSame(&s)
}

// mustLoad reports whether the caller has yet to load the value of a cell, which may be nil.
func (r *Replica) mustLoad(p *Plan, c *cell) bool {
	if !p.loads.isOn || !c.isSpilled() {
		return false
	}
	_, isProvided := r.providedFor(p, c)
	return !isProvided
}

// readFor is store.read, but uses a value that the caller has loaded.
func (r *Replica) readFor(p *Plan, at hashedKey, c *cell, buf *[1]Version) entry {
	if c.isSpilled() {
		if v, ok := r.providedFor(p, c); ok && v.Value != nil {
			buf[0] = v
			return entry{Versions: buf[:], Context: r.objects.context(c), sum: c.sum, at: at, cell: c}
		}
	}
	return r.objects.read(at, c, buf)
}

// want lists the spilled values among the next cells that the answer has room for, and reports whether there are any.
func (r *Replica) want(p *Plan, a *Answer, next iter.Seq[*cell]) bool {
	room, left := a.out.remaining, walkKeys
	for c := range next {
		if left--; left < 0 {
			break
		}
		if !c.isSpilled() {
			continue
		}
		s := r.objects.spilled(c)
		isFirst := len(a.out.objects)+len(p.loads.wanted) == 0
		if room -= s.Place().Size; room < 0 && !isFirst {
			break
		}
		p.loads.wanted = append(p.loads.wanted, s)
	}
	return len(p.loads.wanted) > 0
}

// walkSpilled packs a spilled key if the receiver needs it. Unless that is done, the walk stops, and hasRoom says whether
// the answer can be continued.
func (r *Replica) walkSpilled(p *Plan, a *Answer, k slot) (isDone, hasRoom bool) {
	switch {
	case !r.needsSpilled(p, k.cell):
		return true, true
	case r.mustLoad(p, k.cell):
		return false, r.want(p, a, r.neededFrom(p, k.keyHash))
	}
	fits := a.out.add(r.packFor(p, r.readFor(p, k.hashedKey(), k.cell, a.out.version())))
	return fits, fits
}

// neededFrom yields the cells from a hash on, with nil for those that the receiver does not need.
func (r *Replica) neededFrom(p *Plan, from uint64) iter.Seq[*cell] {
	return func(yield func(*cell) bool) {
		r.objects.trie.ascend(from, func(k slot) bool {
			if !k.isSpilled() || !r.needsSpilled(p, k.cell) {
				return yield(nil)
			}
			return yield(k.cell)
		})
	}
}

// needsSpilled reports whether the walk sends a spilled cell.
func (r *Replica) needsSpilled(p *Plan, c *cell) bool {
	s := r.objects.spilled(c)
	return p.mayLackDot(s.Dot()) || r.isAhead(r.objects.context(c)) || r.threeWay.edits.Lacks(s.key, p.mayLackDot)
}

// spilledCell returns the key's cell if its value is spilled, and otherwise nil.
func (r *Replica) spilledCell(key string) *cell {
	if r.objects.counts.NumSpilled > 0 {
		if c := r.objects.find(key); c.isSpilled() {
			return c
		}
	}
	return nil
}

// cellsOfLog yields the spilledCell of each record.
func (r *Replica) cellsOfLog(records []indexedRecord) iter.Seq[*cell] {
	return func(yield func(*cell) bool) {
		for _, rec := range records {
			if !yield(r.spilledCell(rec.key)) {
				return
			}
		}
	}
}

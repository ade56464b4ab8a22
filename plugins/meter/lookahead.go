package meter

// lookahead is how many instructions consumer scans.
const lookahead = 8

// consumer returns the instruction that consumes the value on top of the stack, or nil if it cannot
// tell. It tracks the stack height over the next few simple instructions.
func (f *function) consumer() *opInfo {
	r := f.reader
	above := 0 // values on top of the one in question
	for range lookahead {
		if r.left() == 0 {
			return nil
		}
		op := r.data[r.pos]
		r.pos++
		info := &f.ops[op]
		if op == opPrefix {
			if r.left() == 0 || r.data[r.pos] >= opMemoryInit {
				return nil
			}
			info = &opInfo{imm: immNone, pops: 1, pushes: I64, hidesNaN: true}
			r.pos++
		}
		pops := int(info.pops)
		switch {
		case pops > above:
			return info
		case pops == 0 && info.pushes == 0 || !info.skip(&r):
			return nil
		}
		if above -= pops; info.pushes != 0 {
			above++
		}
	}
	return nil
}

// skip skips an instruction's immediate. It returns false for instructions that consumer cannot
// follow.
func (i *opInfo) skip(r *reader) bool {
	switch i.imm {
	case immRefused, immSpecial:
		return false
	case immNone:
		return true
	case immLocal, immShort:
		return r.skipLEB(5, "immediate") == nil
	case immLong:
		return r.skipLEB(10, "immediate") == nil
	case immFour:
		return r.skip(4, "immediate") == nil
	case immEight:
		return r.skip(8, "immediate") == nil
	case immMemArg:
		err := r.skipLEB(5, "alignment")
		return err == nil && r.skipLEB(5, "offset") == nil
	}
	panic("meter: unknown kind of immediate")
}

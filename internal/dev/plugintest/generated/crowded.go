package generated

import (
	"math/rand/v2"
	"slices"

	"github.com/kvnode/kvnode/internal/dev/plugintest/wasm"
)

const (
	statements = 120 // of a handler of Crowded: each local is set a few times
	choice     = 2   // operations of each type, plus as many that need temporary registers
)

// localSets returns sets of locals that exceed any processor's registers.
func localSets() []locals {
	return []locals{{32, 0, 0, 0}, {0, 32, 0, 0}, {8, 0, 32, 0}, {8, 0, 0, 32}, {12, 12, 12, 12}}
}

// Crowded returns a handler, determined by seed, with more live values than any processor has
// registers, which forces the compiler to spill. Each handler uses only a few instructions, so that
// a miscompiled one is easy to identify.
func Crowded(seed uint64) []byte {
	l := localSets()[seed%uint64(len(localSets()))]
	p := &program{Rand: rand.New(rand.NewPCG(seed, 0)), ops: newOperations(), locals: l}
	if seed%8 == 7 { // a divisor may be 0
		p.ops.each(0x6d, 0x70, i32, i32, i32)
		p.ops.each(0x7f, 0x82, i64, i64, i64)
	}
	p.choose()
	code := wasm.Cat(l.declare(), l.load())
	if seed/uint64(len(localSets()))%2 == 0 {
		code = append(code, p.straight(statements)...)
	} else {
		code = append(code, p.forked(statements)...)
	}
	return assemble(wasm.Cat(code, l.store(), []byte{end}), l.size())
}

func (p *program) straight(n int) []byte {
	var code []byte
	for range n {
		t := p.anyType()
		code = append(code, wasm.Cat(p.expression(t, 1+p.IntN(2)), []byte{localSet, p.local(t)})...)
	}
	return code
}

// forked generates code with branches. Where paths join, the compiler has to reconcile their
// register assignments.
func (p *program) forked(n int) []byte {
	condition := i32
	if p.count(i32) == 0 {
		condition = i64
	}
	var code []byte
	for ; n > 0; n -= 12 {
		code = append(code, p.straight(p.IntN(12))...)
		code = append(code, p.expression(byte(condition), 1)...)
		if condition == i64 {
			code = append(code, i64Eqz)
		}
		code = append(code, wasm.Cat([]byte{ifElse, void}, p.straight(p.IntN(6)), []byte{orElse}, p.straight(p.IntN(6)), []byte{end})...)
	}
	return code
}

// program writes one function.
type program struct {
	*rand.Rand
	ops    operations
	locals locals
}

// choose keeps a few operations of each type, half of which need temporary registers. It excludes
// those that end a basic block, so that registers stay occupied.
func (p *program) choose() {
	for _, t := range valueTypes() {
		fit := slices.DeleteFunc(p.ops[t], func(o operation) bool {
			return o.cuts || slices.ContainsFunc(o.takes, func(t byte) bool { return p.count(t) == 0 })
		})
		withTemps := slices.DeleteFunc(slices.Clone(fit), func(o operation) bool { return !o.needsTemps() })
		p.ops[t] = nil
		for range min(choice, p.count(t)) {
			p.ops[t] = append(p.ops[t], fit[p.IntN(len(fit))], withTemps[p.IntN(len(withTemps))])
		}
	}
}

// count is how many locals there are of a type.
func (p *program) count(t byte) int { return p.locals[i32-t] }

func (p *program) local(t byte) byte { return p.locals.index(int(i32-t), p.IntN(p.count(t))) }

// anyType is the type of any local.
func (p *program) anyType() byte {
	n := p.IntN(p.locals.size() / 8)
	for _, t := range valueTypes() {
		if n -= p.count(t); n < 0 {
			return t
		}
	}
	panic("generated: no locals")
}

// expression pushes a value of a type.
func (p *program) expression(t byte, depth int) []byte {
	switch {
	case depth > 0:
	case p.IntN(8) == 0:
		return constant(t, number(p.Rand))
	default:
		return []byte{localGet, p.local(t)}
	}
	op := p.ops[t][p.IntN(len(p.ops[t]))]
	var code []byte
	for _, arg := range op.takes {
		code = append(code, p.expression(arg, depth-1)...)
	}
	return append(code, op.code...)
}

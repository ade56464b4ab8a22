package generated

import (
	"math/rand/v2"
	"slices"

	"github.com/kvnode/kvnode/internal/dev/plugintest/wasm"
)

// pairsPerHandler is how many results one handler of Pairs sets.
const pairsPerHandler = 2000

// Pairs returns handlers that together apply every operation to the result of every other, with the
// remaining operands first variables and then constants, mostly 0. Compilers fuse some pairs into
// one instruction, and also fuse a comparison with a branch on it.
func Pairs() [][]byte {
	p := &pairs{Rand: rand.New(rand.NewPCG(0, 2)), locals: locals{4, 4, 4, 4}}
	var all []operation
	ops := newOperations()
	for _, t := range valueTypes() {
		all = append(all, slices.DeleteFunc(ops[t], func(o operation) bool { return o.traps })...)
	}
	for _, inner := range all {
		for _, outer := range all {
			p.pair(inner, outer)
		}
	}
	return append(p.done, p.handler())
}

// pairs writes one handler after the other.
type pairs struct {
	*rand.Rand
	locals locals
	code   []byte
	stored int
	done   [][]byte
}

// pair feeds inner's result into each operand of outer that has its type, once with variables and
// once with constants as the other operands.
func (p *pairs) pair(inner, outer operation) {
	for i, t := range outer.takes {
		if t == inner.gives {
			p.nest(inner, outer, i, p.variable)
			p.nest(inner, outer, i, p.constant)
		}
	}
}

// nest stores the result of outer. The operand with index at is inner's result, and the function
// beside generates the others.
func (p *pairs) nest(inner, outer operation, at int, beside func(t byte) []byte) {
	var code []byte
	for i, t := range outer.takes {
		if i != at {
			code = append(code, beside(t)...)
			continue
		}
		for _, t := range inner.takes {
			code = append(code, p.variable(t)...)
		}
		code = append(code, inner.code...)
	}
	p.store(append(code, outer.code...), outer.gives)
}

func (p *pairs) variable(t byte) []byte {
	return []byte{localGet, p.locals.index(int(i32-t), p.IntN(4))}
}

func (p *pairs) constant(t byte) []byte {
	if p.IntN(2) == 0 {
		return constant(t, 0)
	}
	return constant(t, number(p.Rand))
}

// store adds the value that code computes to the output. For an i32 it also adds which way a branch
// on that value goes.
func (p *pairs) store(code []byte, t byte) {
	if t == i32 {
		branch := wasm.Cat([]byte{ifElse, i32}, wasm.Const(1), []byte{orElse}, wasm.Const(2), []byte{end})
		p.keep(wasm.Cat(code, branch), t)
	}
	p.keep(code, t)
}

func (p *pairs) keep(code []byte, t byte) {
	if p.stored == pairsPerHandler {
		p.done = append(p.done, p.handler())
		p.code, p.stored = nil, 0
	}
	p.code = append(p.code, wasm.Cat([]byte{localGet, 1}, code, []byte{i32Store + i32 - t, 0}, wasm.Number(8*p.stored))...)
	p.stored++
}

// handler copies its input to the scratch memory, for loads.
func (p *pairs) handler() []byte {
	fill := wasm.Cat(wasm.Const(0), []byte{localGet, 0}, wasm.Const(scratchBytes), []byte{prefix, memoryCopy, 0, 0})
	return assemble(wasm.Cat(p.locals.declare(), p.locals.load(), fill, p.code, []byte{end}), 8*p.stored)
}

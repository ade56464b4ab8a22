// Package generated generates handlers that expose bugs in WebAssembly compilers, through register
// pressure and instruction fusion. Their output must be the same on every machine.
package generated

import (
	"encoding/binary"
	"math/rand/v2"

	"github.com/kvnode/kvnode/internal/dev/plugintest/wasm"
	"github.com/kvnode/kvnode/plugins/abi"
)

// The layout of a handler's memory, and the indices of its functions.
const (
	scratchBytes = 1 << 10 // for loads and stores, from address 0
	frame        = 1 << 16
	output       = 1 << 17
	pages        = 8

	alloc  = 1
	handle = 2
	work   = 3
)

// Input returns the value for a handler's first version: random numbers, with many edge cases.
func Input(seed uint64) []byte {
	r := rand.New(rand.NewPCG(seed, 1))
	var b []byte
	for len(b) < scratchBytes {
		b = binary.LittleEndian.AppendUint64(b, number(r))
	}
	return b
}

// number is an integer or the bits of a float.
func number(r *rand.Rand) uint64 {
	special := []uint64{
		0, 1, 2, 7, 10, 63, 64, 0xff, 0xfff, 0x1000, 0x7fff_ffff, 0x8000_0000, 0xffff_ffff, 1 << 32, 1<<63 - 1, 1 << 63, 1<<64 - 1,
		0x3f80_0000, 0x7f80_0000, 0x7fc0_0001, 0x3ff0_0000_0000_0000, 0x7ff0_0000_0000_0000, 0x7ff8_0000_0000_0001, 0xc059_0000_0000_0000,
	}
	switch n := r.Uint64(); r.IntN(4) {
	case 0:
		return special[n%uint64(len(special))]
	case 1:
		return n >> r.IntN(64)
	case 2:
		return -(n >> r.IntN(64))
	default:
		return n
	}
}

// assemble builds a handler around the body of a function (in i32, out i32). That function gets the
// address of the first version's value as its first parameter, and writes size bytes to the second.
// The handler returns those bytes as the merged value.
func assemble(body []byte, size int) []byte {
	types := [][]byte{wasm.FuncType(nil, []byte{i32}), wasm.FuncType([]byte{i32}, []byte{i32}), wasm.FuncType([]byte{i32, i32}, nil)}
	bodies := [][]byte{
		wasm.Body(wasm.Const(abi.Version)...), wasm.Body(wasm.Const(frame)...), wasm.Body(handlerCode(size)...), wasm.Cat(wasm.Number(len(body)), body),
	}
	return wasm.Module(
		wasm.Section(wasm.Types, wasm.Vec(types...)), wasm.Section(wasm.Functions, wasm.Vec([]byte{0}, []byte{1}, []byte{1}, []byte{2})),
		wasm.Section(wasm.Memories, wasm.Vec([]byte{0, pages})),
		wasm.Section(wasm.Exports, wasm.Vec(
			wasm.Cat(wasm.Text(abi.ExportMemory), []byte{2, 0}), wasm.Cat(wasm.Text(abi.ExportVersion), []byte{0, 0}),
			wasm.Cat(wasm.Text(abi.ExportAlloc), []byte{0, alloc}), wasm.Cat(wasm.Text(abi.ExportConflict), []byte{0, handle}))),
		wasm.Section(wasm.Code, wasm.Vec(bodies...)))
}

// handlerCode returns the code of handle_conflict.
func handlerCode(size int) []byte {
	store := func(offset int, v int32) []byte {
		return wasm.Cat([]byte{localGet, 0}, wasm.Const(v), []byte{0x36, 2}, wasm.Number(offset))
	}
	return wasm.Cat(
		[]byte{localGet, 0, 0x28, 2}, wasm.Number(abi.HeaderBytes+abi.OffVersionValue), wasm.Const(output), []byte{call, work},
		store(abi.OffOut, output), store(abi.OffOutLen, int32(size)), wasm.Const(int32(abi.StatusSet)))
}

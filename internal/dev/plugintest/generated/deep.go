package generated

import (
	"encoding/binary"

	"github.com/kvnode/kvnode/internal/dev/plugintest/wasm"
)

// Deep returns a handler that recurses to the depth given by DeepInput, and computes remainders as
// it returns.
func Deep() []byte {
	const i32Or, i64Or, i64Xor = 0x72, 0x84, 0x85
	load := []byte{localGet, 0, i32Load, 2, 0}
	code := wasm.Cat(load, []byte{ifElse, void, localGet, 0}, load, wasm.Const(1), []byte{i32Sub, i32Store, 2, 0, localGet, 0, localGet, 1, call, work, end})
	for _, op := range []byte{0x6f, 0x70} { // the remainders of i32
		code = append(code, wasm.Cat([]byte{localGet, 1}, load, load, wasm.Const(7), []byte{i32Or, op, i32Store, 2, 0})...)
	}
	for _, op := range []byte{0x81, 0x82} { // and of i64
		load := []byte{localGet, 1, i32Load + 1, 3, 0}
		code = append(code, wasm.Cat([]byte{localGet, 1}, load, wasm.Const64(-7), []byte{i64Xor}, load, wasm.Const64(9), []byte{i64Or, op, i32Store + 1, 3, 0})...)
	}
	return assemble(wasm.Cat([]byte{0}, code, []byte{end}), 8)
}

// DeepInput returns the value that Deep wants as the first version.
func DeepInput(calls uint32) []byte { return binary.LittleEndian.AppendUint32(nil, calls) }

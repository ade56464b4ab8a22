package meter_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/plugintest/wasm"
)

// exporting is a module that exports a function of two parameters and a result of one type.
func exporting(of byte, code []byte) []byte {
	return wasm.Module(
		wasm.Section(wasm.Types, wasm.Vec(wasm.FuncType([]byte{of, of}, []byte{of}))),
		wasm.Section(wasm.Functions, wasm.Vec([]byte{0})),
		wasm.Section(wasm.Exports, wasm.Vec(wasm.Cat(wasm.Text("apply"), []byte{0, 0}))),
		wasm.Section(wasm.Code, wasm.Vec(wasm.Body(code...))))
}

func TestNoRemainderAndNoCopysignIsLeftToTheCompiler(t *testing.T) {
	for op, of := range map[byte]byte{0x6f: wasm.I32, 0x70: wasm.I32, 0x81: wasm.I64, 0x82: wasm.I64, 0x98: 0x7d, 0xa6: 0x7c} {
		operands := []byte{0x20, 1, op}
		apply := wasm.Cat([]byte{0x20, 0}, operands)
		module := exporting(of, wasm.Cat(apply, []byte{0x0f}, apply)) // the second is never reached
		require.Contains(t, string(module), string(operands))
		require.NotContains(t, string(rewrite(t, module).Module), string(operands))
	}
}

func TestTypesOfOperandsOutlastCodeThatIsNeverReached(t *testing.T) {
	module := exporting(wasm.I32, wasm.Cat(
		[]byte{0x44}, make([]byte, 8), []byte{0x20, 0, 0x20, 1}, // a float, and two integers to choose from
		[]byte{0x02, 0x40, 0x0c, 0}, wasm.Const(0), []byte{0x04, 0x40, 0x0b, 0x0b}, // block, br 0, if, end, end
		wasm.Const(0), []byte{0x1b, 0x21, 0, 0x1a, 0x20, 0}))
	got := instantiate(t, newRuntime(t, compiler()), rewrite(t, module).Module).call(t, plenty, "apply", 3, 4)
	require.Equal(t, []uint64{4}, got.Results)
}

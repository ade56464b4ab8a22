// Package wasm assembles WebAssembly modules byte by byte for tests, including ones that no
// compiler would produce.
package wasm

import (
	"bytes"
	"encoding/binary"
)

// Numbers of the sections.
const (
	Types     = 1
	Imports   = 2
	Functions = 3
	Tables    = 4
	Memories  = 5
	Globals   = 6
	Exports   = 7
	Start     = 8
	Elements  = 9
	Code      = 10
	Data      = 11
)

// Value types.
const (
	I32     = 0x7f
	I64     = 0x7e
	F64     = 0x7c
	FuncRef = 0x70
)

// Module puts sections behind the header of a core module.
func Module(sections ...[]byte) []byte {
	return append([]byte("\x00asm\x01\x00\x00\x00"), Cat(sections...)...)
}

// The kinds of exports.
const (
	ExportedFunc   = 0
	ExportedMemory = 2
)

// WithExport returns a copy of a valid module that also exports its first function or memory under
// the given name.
func WithExport(module []byte, name string, kind byte) []byte {
	for at := len(Module()); ; {
		size, n := binary.Uvarint(module[at+1:])
		end := at + 1 + n + int(size)
		if module[at] == Exports {
			content := module[at+1+n : end]
			count, n := binary.Uvarint(content)
			return Cat(module[:at], Section(Exports, Number(int(count)+1), content[n:], Text(name), []byte{kind, 0}), module[end:])
		}
		at = end
	}
}

// Cat joins its parts.
func Cat(parts ...[]byte) []byte { return bytes.Join(parts, nil) }

// Number is an unsigned LEB128 number.
func Number(n int) []byte { return binary.AppendUvarint(nil, uint64(n)) }

// Section is a section of known content.
func Section(id byte, content ...[]byte) []byte {
	c := Cat(content...)
	return Cat([]byte{id}, Number(len(c)), c)
}

// Vec is a vector of entries.
func Vec(entries ...[]byte) []byte { return Cat(Number(len(entries)), Cat(entries...)) }

// Text is a name.
func Text(s string) []byte { return Cat(Number(len(s)), []byte(s)) }

// FuncType is the type of a function.
func FuncType(params, results []byte) []byte {
	return Cat([]byte{0x60}, Number(len(params)), params, Number(len(results)), results)
}

// Body is a function's body without locals; the end is added.
func Body(code ...byte) []byte {
	return Cat(Number(len(code)+2), []byte{0}, code, []byte{0x0b})
}

// BodyWithLocals is a function's body with n locals of one type; the end is added.
func BodyWithLocals(n int, of byte, code ...byte) []byte {
	b := Cat([]byte{1}, Number(n), []byte{of}, code, []byte{0x0b})
	return Cat(Number(len(b)), b)
}

// Const is the instruction i32.const.
func Const(v int32) []byte { return signed(0x41, int64(v)) }

// Const64 is the instruction i64.const.
func Const64(v int64) []byte { return signed(0x42, v) }

// signed is an opcode with a signed LEB128 number.
func signed(op byte, n int64) []byte {
	for b := []byte{op}; ; {
		low := byte(n & 0x7f)
		n >>= 7
		if n == 0 && low&0x40 == 0 || n == -1 && low&0x40 != 0 {
			return append(b, low)
		}
		b = append(b, low|0x80)
	}
}

package script

import (
	"reflect"
	"unsafe"

	lua "github.com/yuin/gopher-lua"
)

// internals gives access to the unexported fields of gopher-lua on which a script's work and memory depend.
type internals struct {
	// These are in a lua.LTable. keys has all keys outside the array, in the order of their first
	// insertion, even if they have been removed. positions is its inverse.
	array, keys field[[]lua.LValue]
	positions   field[map[lua.LValue]int]
	byString    field[map[string]lua.LValue]

	// These are in a lua.LState.
	frame, registry field[unsafe.Pointer]
	// These are in its current call frame. pc is the index of the next instruction.
	function      field[*lua.LFunction]
	pc, localBase field[int]
	// These are in its registry.
	registers field[[]lua.LValue]
	top       field[int]
}

// field is the offset of a field of type T in a struct.
type field[T any] uintptr

func (f field[T]) in(object unsafe.Pointer) *T { return (*T)(unsafe.Add(object, f)) }

func (f field[T]) of(t *lua.LTable) *T { return f.in(unsafe.Pointer(t)) }

// findInternals panics if a new version of gopher-lua has changed a field.
func findInternals() internals {
	table := reflect.TypeFor[lua.LTable]()
	frame, frameType := findPointer(reflect.TypeFor[lua.LState](), "currentFrame")
	registry, registryType := findPointer(reflect.TypeFor[lua.LState](), "reg")
	return internals{
		array: findField[[]lua.LValue](table, "array"), keys: findField[[]lua.LValue](table, "keys"),
		positions: findField[map[lua.LValue]int](table, "k2i"), byString: findField[map[string]lua.LValue](table, "strdict"),
		frame: frame, registry: registry,
		function: findField[*lua.LFunction](frameType, "Fn"), pc: findField[int](frameType, "Pc"), localBase: findField[int](frameType, "LocalBase"),
		registers: findField[[]lua.LValue](registryType, "array"), top: findField[int](registryType, "top"),
	}
}

func findField[T any](in reflect.Type, name string) field[T] {
	f, _ := in.FieldByName(name)
	if f.Type != reflect.TypeFor[T]() {
		panic("script: gopher-lua has changed its field " + name)
	}
	return field[T](f.Offset)
}

// findPointer finds a field that points to an unexported type, and returns that type too.
func findPointer(in reflect.Type, name string) (field[unsafe.Pointer], reflect.Type) {
	f, ok := in.FieldByName(name)
	if !ok || f.Type.Kind() != reflect.Pointer {
		panic("script: gopher-lua has changed its field " + name)
	}
	return field[unsafe.Pointer](f.Offset), f.Type.Elem()
}

// stackOf returns the registers of all calls in a thread, including their variable arguments.
func (n *internals) stackOf(l *lua.LState) []lua.LValue {
	registry := *n.registry.in(unsafe.Pointer(l))
	return (*n.registers.in(registry))[:*n.top.in(registry)]
}

// instruction is what a thread is about to execute.
type instruction struct {
	code      uint32
	constants []lua.LValue
	// registers begin with those of the current call, of which top are in use.
	registers []lua.LValue
	top       int
}

// nextInstruction is valid during the interpreter's call of Done, before which it has advanced pc.
func (n *internals) nextInstruction(l *lua.LState) instruction {
	frame, registry := *n.frame.in(unsafe.Pointer(l)), *n.registry.in(unsafe.Pointer(l))
	proto, base := (*n.function.in(frame)).Proto, *n.localBase.in(frame)
	return instruction{
		code: proto.Code[*n.pc.in(frame)-1], constants: proto.Constants,
		registers: (*n.registers.in(registry))[base:], top: *n.top.in(registry) - base,
	}
}

// An instruction has, from its highest bits, 6 for the opcode, 8 for A, 9 for C and 9 for B.
func (i *instruction) opcode() int { return int(i.code >> 26) }
func (i *instruction) a() int      { return int(i.code >> 18 & 0xff) }
func (i *instruction) b() int      { return int(i.code & 0x1ff) }
func (i *instruction) c() int      { return int(i.code >> 9 & 0x1ff) }

// value returns the register or constant that an operand names.
func (i *instruction) value(operand int) lua.LValue {
	const isConstant = 1 << 8
	if operand&isConstant != 0 {
		return i.constants[operand-isConstant]
	}
	return i.registers[operand]
}

package plugins

import (
	"reflect"

	"golang.org/x/sys/unix"
)

// ForgetPageTable makes m restore memory as it does where the kernel does not show the page table.
// It returns false when m does so anyway.
func ForgetPageTable(m *Module) bool {
	if m.image.pagemap < 0 {
		return false
	}
	if err := unix.Close(m.image.pagemap); err != nil {
		panic(err)
	}
	m.image.pagemap = -1
	return true
}

// IdleInstance identifies the instance that the next small call gets.
func IdleInstance(m *Module) any {
	i := m.pool.popAny()
	m.pool.put(i)
	return i
}

// CodeOf returns where m's machine code is, and how much of its functions' WebAssembly it keeps. It panics if wazero's
// fields have changed.
func CodeOf(m *Module) (address uintptr, sourceBytes int) {
	compiled := reflect.ValueOf(m.compiled)
	functions := fieldAt(compiled, "module", "CodeSection")
	for i := range functions.Len() {
		sourceBytes += fieldAt(functions.Index(i), "Body").Len()
	}
	return reflect.ValueOf(machineCodeOf(compiled)).Pointer(), sourceBytes
}

// MoveCodeToFile treats m as if it were large.
func MoveCodeToFile(m *Module, dir string) error {
	return moveCodeToFile(machineCodeOf(reflect.ValueOf(m.compiled)), dir)
}

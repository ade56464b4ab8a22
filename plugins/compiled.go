package plugins

// Shrinking a compiled module.
//
// Most of a module in Go is its runtime and its libraries, of which a plugin runs a small part. wazero keeps all of it
// twice: as 16 MB of machine code, and as the WebAssembly that it has compiled, which it never reads again. It has no
// interface to either, so this file finds them by reflection. With a wazero whose fields have changed, it does nothing,
// and the tests fail.

import (
	"reflect"
	"unsafe"
)

// minMappedCodeBytes is the size from which machine code is worth a file. The built-in handlers are smaller.
const minMappedCodeBytes = 4 << 20

// shrink releases what a module that has just been compiled does not need in memory. None of its code may be running.
func (h *Host) shrink(m *Module) {
	compiled := reflect.ValueOf(m.compiled)
	code := machineCodeOf(compiled)
	if code == nil {
		return // the interpreter has none
	}
	dropFunctionBodies(compiled)
	if h.config.CacheDir == "" || len(code) < minMappedCodeBytes {
		return
	}
	if err := moveCodeToFile(code, h.config.CacheDir); err != nil {
		h.config.Logger.Debug("compiled code stays in memory", "directory", h.config.CacheDir, "error", err)
	}
}

// machineCodeOf returns the executable pages of the only module of a runtime, or nil.
func machineCodeOf(compiled reflect.Value) []byte {
	modules := fieldAt(compiled, "compiledEngine", "compiledModules")
	if modules.Kind() != reflect.Map || modules.Len() != 1 {
		return nil
	}
	code := fieldAt(modules.MapIndex(modules.MapKeys()[0]), "compiledModule", "executables", "executable")
	if !isBytes(code) {
		return nil
	}
	return code.Bytes()
}

func dropFunctionBodies(compiled reflect.Value) {
	functions := fieldAt(compiled, "module", "CodeSection")
	if functions.Kind() != reflect.Slice {
		return
	}
	for i := range functions.Len() {
		if body := fieldAt(functions.Index(i), "Body"); isBytes(body) {
			*(*[]byte)(unsafe.Pointer(body.UnsafeAddr())) = nil
		}
	}
}

func isBytes(v reflect.Value) bool { return v.IsValid() && v.Type() == reflect.TypeFor[[]byte]() }

// fieldAt follows fields through pointers and interfaces. It returns the zero Value if one is missing.
func fieldAt(v reflect.Value, names ...string) reflect.Value {
	for _, name := range names {
		for v.Kind() == reflect.Pointer || v.Kind() == reflect.Interface {
			v = v.Elem()
		}
		if v.Kind() != reflect.Struct {
			return reflect.Value{}
		}
		v = v.FieldByName(name)
	}
	return v
}

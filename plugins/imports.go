package plugins

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
	"unicode/utf16"

	"github.com/tetratelabs/wazero"
	"github.com/tetratelabs/wazero/api"

	"github.com/kvnode/kvnode/internal/base/meter"
	"github.com/kvnode/kvnode/plugins/abi"
)

// hostFunc implements one import. signature lists the parameters, a colon and the results, one
// letter each: i is i32, I is i64 and F is f64. stack holds the parameters and receives the result.
type hostFunc struct {
	signature string
	call      func(g guest, stack []uint64)
}

// allowedImports returns everything that a module may import, by "module.name". Their results
// depend only on the call's frame, so that none can distinguish nodes.
func allowedImports() map[string]hostFunc {
	funcs := map[string]hostFunc{
		abi.ImportLog + ".log":      {"iii:", guest.log},
		abi.ImportEnv + ".abort":    {"iiii:", guest.abort},
		abi.ImportEnv + ".Date.now": {":F", guest.dateNow},
	}
	for name, f := range wasiFuncs() {
		funcs[abi.ImportWASI+"."+name] = f
	}
	return funcs
}

// wasiFuncs returns all functions of WASI preview 1. Those for files, sockets and signals fail with
// EBADF. They must exist all the same, because libraries link them without calling them.
func wasiFuncs() map[string]hostFunc {
	funcs := map[string]hostFunc{
		"args_get":          {"ii:i", guest.succeed},
		"args_sizes_get":    {"ii:i", guest.emptySizes},
		"environ_get":       {"ii:i", guest.succeed},
		"environ_sizes_get": {"ii:i", guest.emptySizes},
		"clock_res_get":     {"ii:i", guest.clockRes},
		"clock_time_get":    {"iIi:i", guest.clockTime},
		"random_get":        {"ii:i", guest.random},
		"fd_write":          {"iiii:i", guest.write},
		"poll_oneoff":       {"iiii:i", guest.notSupported},
		"proc_exit":         {"i:", guest.exit},
		"sched_yield":       {":i", guest.succeed},
	}
	for name, signature := range map[string]string{
		"fd_advise": "iIIi:i", "fd_allocate": "iII:i", "fd_close": "i:i", "fd_datasync": "i:i", "fd_fdstat_get": "ii:i",
		"fd_fdstat_set_flags": "ii:i", "fd_fdstat_set_rights": "iII:i", "fd_filestat_get": "ii:i",
		"fd_filestat_set_size": "iI:i", "fd_filestat_set_times": "iIIi:i", "fd_pread": "iiiIi:i",
		"fd_prestat_get": "ii:i", "fd_prestat_dir_name": "iii:i", "fd_pwrite": "iiiIi:i", "fd_read": "iiii:i",
		"fd_readdir": "iiiIi:i", "fd_renumber": "ii:i", "fd_seek": "iIii:i", "fd_sync": "i:i", "fd_tell": "ii:i",
		"path_create_directory": "iii:i", "path_filestat_get": "iiiii:i", "path_filestat_set_times": "iiiiIIi:i",
		"path_link": "iiiiiii:i", "path_open": "iiiiiIIii:i", "path_readlink": "iiiiii:i", "path_remove_directory": "iii:i",
		"path_rename": "iiiiii:i", "path_symlink": "iiiii:i", "path_unlink_file": "iii:i", "proc_raise": "i:i",
		"sock_accept": "iii:i", "sock_recv": "iiiiii:i", "sock_send": "iiiii:i", "sock_shutdown": "ii:i",
	} {
		funcs[name] = hostFunc{signature, guest.badFile}
	}
	return funcs
}

// signatureOf formats a function type as a hostFunc signature.
func signatureOf(t meter.FuncType) string {
	letters := func(types []meter.ValType) string {
		var b strings.Builder
		for _, t := range types {
			switch t {
			case meter.I32:
				b.WriteByte('i')
			case meter.I64:
				b.WriteByte('I')
			case meter.F64:
				b.WriteByte('F')
			case meter.F32, meter.FuncRef, meter.ExternRef:
				b.WriteByte('?')
			}
		}
		return b.String()
	}
	return letters(t.Params) + ":" + letters(t.Results)
}

// valueTypes is the inverse of signatureOf for one side of the colon.
func valueTypes(letters string) []api.ValueType {
	types := make([]api.ValueType, len(letters))
	for i, c := range letters {
		switch c {
		case 'I':
			types[i] = api.ValueTypeI64
		case 'F':
			types[i] = api.ValueTypeF64
		default:
			types[i] = api.ValueTypeI32
		}
	}
	return types
}

// instantiateImports gives the runtime the host functions that a module imports, and no others.
func instantiateImports(ctx context.Context, r wazero.Runtime, imports []meter.Import) error {
	allowed := allowedImports()
	builders := make(map[string]wazero.HostModuleBuilder)
	for _, i := range imports {
		if builders[i.Module] == nil {
			builders[i.Module] = r.NewHostModuleBuilder(i.Module)
		}
		export(builders[i.Module], i.Name, allowed[i.Module+"."+i.Name])
	}
	for _, b := range builders {
		if _, err := b.Instantiate(ctx); err != nil {
			return err
		}
	}
	return nil
}

// export adds one host function, under its name.
func export(b wazero.HostModuleBuilder, name string, f hostFunc) {
	params, results, _ := strings.Cut(f.signature, ":")
	b.NewFunctionBuilder().WithGoModuleFunction(api.GoModuleFunc(func(ctx context.Context, m api.Module, stack []uint64) {
		f.call(guest{instance: instanceOf(ctx), module: m}, stack)
	}), valueTypes(params), valueTypes(results)).Export(name)
}

// WASI error numbers.
const (
	wasiSuccess = 0
	wasiBadFile = 8
	wasiFault   = 21
	wasiNoSys   = 52
)

// maxLogBytes is how much of one line reaches the log.
const maxLogBytes = 1 << 10

// guestTime is the constant time, in nanoseconds, on a module's clocks, apart from the wall clock of a
// check or a function. It is not 0, which some runtimes treat as a broken clock.
const guestTime = 1

// wasiRealtime is the ID of the wall clock.
const wasiRealtime = 0

// guest is the receiver of the host functions, valid for one call of an import. Only the low 32
// bits of an i32 parameter are meaningful; the high bits vary from call to call.
type guest struct {
	instance *instance
	module   api.Module
}

// violation is the value with which a host function panics to abort a call. wazero turns it into
// the call's error.
type violation struct{ reason string }

func (v *violation) Error() string { return v.reason }

// charge takes fuel for work that the host does for the guest.
func (g guest) charge(units uint64) {
	fuel, ok := g.module.ExportedGlobal(meter.FuelGlobal).(api.MutableGlobal)
	rest := g.module.ExportedGlobal(meter.RestGlobal)
	if !ok || rest == nil {
		panic("plugins: module without fuel")
	}
	left := int64(fuel.Get()) - int64(units)
	fuel.Set(uint64(left))
	if left+int64(rest.Get()) < 0 {
		panic(&violation{"out of fuel"})
	}
}

// bytes returns n bytes of guest memory at ptr and charges fuel for them. It returns false if they
// are out of bounds.
func (g guest) bytes(ptr, n uint64) ([]byte, bool) {
	b, ok := g.module.Memory().Read(uint32(ptr), uint32(n))
	if ok {
		g.charge(uint64(len(b)))
	}
	return b, ok
}

// put32 writes a number to the guest's memory.
func (g guest) put32(ptr uint64, v uint32) bool {
	return g.module.Memory().WriteUint32Le(uint32(ptr), v)
}

// status is the result of a WASI function: success, or a bad address.
func status(ok bool) uint64 {
	if ok {
		return wasiSuccess
	}
	return wasiFault
}

func (guest) succeed(stack []uint64) { stack[0] = wasiSuccess }

func (guest) badFile(stack []uint64) { stack[0] = wasiBadFile }

func (guest) notSupported(stack []uint64) { stack[0] = wasiNoSys }

// emptySizes reports a count and size of 0, for the arguments and the environment.
func (g guest) emptySizes(stack []uint64) {
	stack[0] = status(g.put32(stack[0], 0) && g.put32(stack[1], 0))
}

func (g guest) clockRes(stack []uint64) {
	stack[0] = status(g.module.Memory().WriteUint64Le(uint32(stack[1]), 1))
}

// clockTime leaves the monotonic clocks constant, so that a runtime never finds a timer due.
func (g guest) clockTime(stack []uint64) {
	const nanosPerMilli = uint64(time.Millisecond)
	nanos := uint64(guestTime)
	if uint32(stack[0]) == wasiRealtime {
		nanos = max(guestTime, min(g.instance.now, math.MaxInt64/nanosPerMilli)*nanosPerMilli)
	}
	stack[0] = status(g.module.Memory().WriteUint64Le(uint32(stack[2]), nanos))
}

// dateNow is AssemblyScript's Date.now.
func (g guest) dateNow(stack []uint64) { stack[0] = api.EncodeF64(float64(g.instance.now)) }

// random fills the buffer from a fixed stream (SplitMix64: Steele, Lea, Flood, OOPSLA 2014). Every
// call resumes the stream at the position that it had after initialisation. A function's seed
// moves that position, so that the IDs which it generates differ.
func (g guest) random(stack []uint64) {
	buf, ok := g.bytes(stack[0], stack[1])
	for i := 0; i < len(buf); i += 8 {
		var word [8]byte
		binary.LittleEndian.PutUint64(word[:], g.instance.nextRandom())
		copy(buf[i:], word[:])
	}
	stack[0] = status(ok)
}

// write logs standard output and standard error. There are no other files.
func (g guest) write(stack []uint64) {
	fd, vectors, n, written := uint32(stack[0]), uint64(uint32(stack[1])), uint64(uint32(stack[2])), stack[3]
	if fd != 1 && fd != 2 {
		stack[0] = wasiBadFile
		return
	}
	total, ok := uint32(0), true
	for i := uint64(0); i < n && ok; i++ {
		var v, text []byte
		if v, ok = g.bytes(vectors+8*i, 8); !ok {
			break
		}
		text, ok = g.bytes(uint64(binary.LittleEndian.Uint32(v)), uint64(binary.LittleEndian.Uint32(v[4:])))
		g.instance.console.print(int(fd)-1, text)
		total += uint32(len(text))
	}
	stack[0] = status(ok && g.put32(written, total))
}

// exit is proc_exit, in which a Go panic or a C abort ends.
func (guest) exit(stack []uint64) {
	panic(&violation{"exit status " + strconv.FormatInt(int64(int32(stack[0])), 10)})
}

// log is kvnode.log(level, pointer, length).
func (g guest) log(stack []uint64) {
	text, ok := g.bytes(stack[1], min(uint64(uint32(stack[2])), maxLogBytes))
	if !ok {
		panic(&violation{"out of bounds log message"})
	}
	g.instance.console.log(int32(stack[0]), text)
}

// abort is AssemblyScript's abort(message, file, line, column). Its strings are UTF-16, preceded by
// their size in bytes.
func (g guest) abort(stack []uint64) {
	reason := fmt.Sprintf("abort at line %d column %d", uint32(stack[2]), uint32(stack[3]))
	if file := g.utf16(uint32(stack[1])); file != "" {
		reason += " of " + file
	}
	if said := g.utf16(uint32(stack[0])); said != "" {
		reason += ": " + said
	}
	panic(&violation{reason})
}

// utf16 reads an AssemblyScript string, truncated to maxLogBytes. A bad pointer gives "".
func (g guest) utf16(ptr uint32) string {
	size, ok := g.module.Memory().ReadUint32Le(ptr - 4)
	if !ok || ptr < 4 {
		return ""
	}
	b, ok := g.bytes(uint64(ptr), uint64(min(size, maxLogBytes)))
	if !ok {
		return ""
	}
	units := make([]uint16, len(b)/2)
	for i := range units {
		units[i] = binary.LittleEndian.Uint16(b[2*i:])
	}
	return printable([]byte(string(utf16.Decode(units))))
}

// printable returns the first line of a guest's output as valid UTF-8.
func printable(b []byte) string {
	b, _, _ = bytes.Cut(b[:min(len(b), maxLogBytes)], []byte("\n"))
	return string(bytes.ToValidUTF8(bytes.TrimSpace(b), []byte("?")))
}

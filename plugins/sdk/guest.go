//go:build wasip1

package sdk

import (
	"errors"
	"unsafe"

	"github.com/kvnode/kvnode/plugins/abi"
)

// guest is the state of the module that this package is linked into. It is global because a module
// is single-threaded and its exports are plain functions.
//
//nolint:gochecknoglobals // see above
var guest struct {
	handler Handler
	// frame is the host's buffer. It is made of words, so that it is aligned.
	frame []uint64
	// output and overlaps keep the last verdict's bytes alive until the host has read them.
	output, overlaps []byte
}

// Handle makes h this module's handler. Call it from init.
func Handle(h Handler) { guest.handler = h }

//go:wasmexport kv_abi_version
func version() uint32 { return abi.Version }

//go:wasmexport kv_alloc
func alloc(n uint32) uint32 {
	guest.frame = make([]uint64, max(1, (uint64(n)+7)/8))
	return uint32(uintptr(unsafe.Pointer(unsafe.SliceData(guest.frame))))
}

//go:wasmexport handle_conflict
func handleConflict(frame uint32) int32 {
	defer trapOnPanic()
	buf := frameBytes()
	v, err := serve(guest.handler, buf, frame)
	if err != nil {
		v = Fail(err.Error())
	}
	guest.output, guest.overlaps = v.output.Value, v.output.Overlaps
	abi.EncodeOutput(buf, v.output, address(guest.output))
	abi.EncodeOverlaps(buf, v.output, address(guest.overlaps))
	return int32(v.output.Status)
}

// ServeConfigCheck runs check on the configuration in the frame at an address, and returns the
// status. It implements the export of package config; plugins do not call it.
func ServeConfigCheck(check func(config []byte) error, frame uint32) int32 {
	return ServeCheck(func(f abi.Frame) error { return check(f.Config) }, frame)
}

// ServeCheck runs check on the frame at an address, and returns the status. It implements the export of
// package writes; plugins do not call it.
func ServeCheck(check func(abi.Frame) error, frame uint32) int32 {
	defer trapOnPanic()
	f, err := abi.Decode(frameBytes(), frame)
	if err == nil {
		err = check(f)
	}
	if err == nil {
		return int32(abi.StatusDone)
	}
	return replyWithError(err)
}

// ServeChanges runs list on the edit in the frame at an address, and returns the status. It implements
// the export of package changes; plugins do not call it.
func ServeChanges(list Lister, frame uint32) int32 {
	defer trapOnPanic()
	f, err := abi.Decode(frameBytes(), frame)
	if err != nil {
		return replyWithError(err)
	}
	changes, err := list(Edit{Key: f.Key, Base: f.Base.Value, Value: f.Versions[0].Value, Config: f.Config})
	if err != nil {
		return replyWithError(err)
	}
	return replyWithValue(abi.EncodeChanges(changes))
}

// ServeRules answers with a configuration of json-merge, and returns the status. It implements the export
// of package rules; plugins do not call it.
func ServeRules(rules []byte) int32 {
	if rules == nil {
		return replyWithError(errors.New("the module has no rules: call rules.Handle in an init function"))
	}
	return replyWithValue(rules)
}

func replyWithValue(value []byte) int32 {
	guest.output = value
	abi.EncodeOutput(frameBytes(), abi.Output{Value: guest.output}, address(guest.output))
	return int32(abi.StatusDone)
}

func replyWithError(err error) int32 {
	guest.output = []byte(err.Error())
	abi.EncodeReply(frameBytes(), guest.output, address(guest.output))
	return int32(abi.StatusRefused)
}

// frameBytes returns the host's buffer.
func frameBytes() []byte {
	return unsafe.Slice((*byte)(unsafe.Pointer(unsafe.SliceData(guest.frame))), 8*len(guest.frame))
}

func address(b []byte) uint32 { return uint32(uintptr(unsafe.Pointer(unsafe.SliceData(b)))) }

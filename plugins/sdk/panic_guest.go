//go:build wasip1

package sdk

import (
	"runtime"
	"strconv"
	"strings"
)

const (
	// maxPanicText leaves room for the location in the one line of 1 KiB that a node keeps.
	maxPanicText = 600
	// maxPanicFrames is how far up the stack package main is looked for.
	maxPanicFrames = 64
)

// trapOnPanic prints the panic's value and location to standard error, where the node looks for a
// trap's reason, and exits. The runtime's own panic handling needs a clock.
func trapOnPanic() {
	if p := recover(); p != nil {
		text := panicText(p)
		text = strings.ReplaceAll(text[:min(len(text), maxPanicText)], "\n", " ")
		println("panic: " + text + " (at " + panicLocation() + ")")
		exit(2)
	}
}

// panicLocation returns the line that has panicked. If that is in a library, it adds the line of
// package main that called it.
func panicLocation() string {
	const skip = 3 // Callers, panicLocation and trapOnPanic
	callers := make([]uintptr, maxPanicFrames)
	frames := runtime.CallersFrames(callers[:runtime.Callers(skip, callers)])
	innermost := ""
	for frame, _ := frames.Next(); frame.PC != 0; frame, _ = frames.Next() {
		line := frame.File + ":" + strconv.Itoa(frame.Line)
		if strings.HasPrefix(frame.Function, "main.") {
			line = line[strings.LastIndexByte(line, '/')+1:]
			if innermost == "" {
				return line
			}
			return innermost + ", called from " + line
		}
		isRuntime := strings.HasPrefix(frame.Function, "runtime.") || strings.HasPrefix(frame.Function, "internal/runtime/")
		repeatsPanic := strings.HasSuffix(frame.Function, "/rawjson.Recover")
		if innermost == "" && !isRuntime && !repeatsPanic {
			innermost = line
		}
	}
	return innermost
}

// panicText formats a panic value without package fmt, which would add 700 KiB to every module.
func panicText(p any) string {
	switch p := p.(type) {
	case error:
		return p.Error()
	case interface{ String() string }:
		return p.String()
	case string:
		return p
	default:
		return "a value that is neither error nor string"
	}
}

//go:wasmimport wasi_snapshot_preview1 proc_exit
func exit(code uint32)

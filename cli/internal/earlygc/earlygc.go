// Package earlygc postpones the first garbage collection of the command line.
//
// Our libraries allocate 4 MB while they are initialized, which is just what triggers that collection. It then takes a
// fifth of the time of a short command, and frees nothing that matters. This package imports next to nothing, so that Go
// initializes it before them.
package earlygc

import (
	"os"
	"runtime"
	"runtime/debug"
	"sync"
)

const (
	defaultPercent = 100
	// earlyPercent lets the heap reach about 16 MB. Nobody else chooses this number, so End can recognize it.
	earlyPercent = 401
)

var ended sync.Once //nolint:gochecknoglobals // GOGC belongs to the process

func init() { //nolint:gochecknoinits // main would be too late
	if os.Getenv("GOGC") != "" {
		return
	}
	debug.SetGCPercent(earlyPercent)
	runtime.AddCleanup(new(*byte), func(struct{}) { End() }, struct{}{})
}

// End returns to the default GOGC, unless somebody has set another. The first collection calls it too.
func End() {
	ended.Do(func() {
		if was := debug.SetGCPercent(defaultPercent); was != earlyPercent {
			debug.SetGCPercent(was)
		}
	})
}

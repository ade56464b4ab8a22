package main

import (
	"fmt"
	"os"
	"regexp"
)

// liveHeap returns the size in bytes of another Go process's live heap, exact to a MiB or two. log
// is the file to which that process writes the output of GODEBUG=gctrace=1. To force collections,
// liveHeap calls litter, which must make the process allocate garbage. It waits for two of them,
// because the contents of a sync.Pool survive the first.
func liveHeap(log string, litter func() error) (float64, error) {
	line := regexp.MustCompile(`\d+->\d+->\d+ MB`)
	for want := 0; ; {
		text, err := os.ReadFile(log)
		if err != nil {
			return 0, err
		}
		collections := line.FindAll(text, -1)
		if want == 0 {
			want = len(collections) + 2
		}
		if len(collections) >= want {
			// Memory allocated during the collection is reported as marked although it is garbage,
			// so subtract it.
			var atStart, atEnd, marked int
			_, err := fmt.Sscanf(string(collections[want-1]), "%d->%d->%d", &atStart, &atEnd, &marked)
			return float64((marked - (atEnd - atStart)) << 20), err
		}
		for range 20 {
			if err := litter(); err != nil {
				return 0, err
			}
		}
	}
}

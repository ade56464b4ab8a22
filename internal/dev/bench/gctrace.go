package main

import (
	"fmt"
	"os"
	"regexp"
	"slices"
)

// liveHeap returns the size in bytes of another Go process's live heap, exact to a MiB or two. log
// is the file to which that process writes the output of GODEBUG=gctrace=1. To force collections,
// liveHeap calls litter, which must make the process allocate garbage. It waits for two of them,
// because the contents of a sync.Pool survive the first.
func liveHeap(log string, litter func() error) (float64, error) {
	for want := 0; ; {
		sizes, err := liveHeaps(log)
		if err != nil {
			return 0, err
		}
		if want == 0 {
			want = len(sizes) + 2
		}
		if len(sizes) >= want {
			return sizes[want-1], nil
		}
		for range 20 {
			if err := litter(); err != nil {
				return 0, err
			}
		}
	}
}

// peakLiveHeap returns the largest live heap in such a log, or 0 before the first collection.
func peakLiveHeap(log string) (float64, error) {
	sizes, err := liveHeaps(log)
	return slices.Max(append(sizes, 0)), err
}

// liveHeaps returns the size of the live heap at each collection so far.
func liveHeaps(log string) (sizes []float64, err error) {
	text, err := os.ReadFile(log)
	if err != nil {
		return nil, err
	}
	for _, line := range regexp.MustCompile(`\d+->\d+->\d+ MB`).FindAll(text, -1) {
		var atStart, atEnd, marked int
		if _, err := fmt.Sscanf(string(line), "%d->%d->%d", &atStart, &atEnd, &marked); err != nil {
			return nil, err
		}
		// Memory allocated during the collection is reported as marked although it is garbage, so
		// subtract it.
		sizes = append(sizes, float64((marked-(atEnd-atStart))<<20))
	}
	return sizes, nil
}

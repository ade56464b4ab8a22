package main

import (
	"fmt"
	"os"
	"regexp"
)

// liveHeap returns the live heap of a Go process whose log has the lines of GODEBUG=gctrace=1, in
// bytes and exact to a MiB or two. It calls litter, which makes garbage there, until two more
// collections have ended: pools keep what they have through the first.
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
			// What was allocated during the collection counts as marked, although it is litter.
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

package disk

import (
	"sync"
	"time"
)

// throttled passes on each kind of notice once a second at most. Pebble retries failed background
// work without a pause, and reports every attempt.
func throttled(report func(Notice)) func(Notice) {
	var mu sync.Mutex
	last := map[string]time.Time{} // by Text, of which there are only a few
	return func(n Notice) {
		mu.Lock()
		defer mu.Unlock()
		if time.Since(last[n.Text]) >= time.Second {
			last[n.Text] = time.Now()
			report(n)
		}
	}
}

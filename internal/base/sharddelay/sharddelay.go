// Package sharddelay has the delays of sharded tables, and lets tests shorten them.
package sharddelay

import (
	"fmt"
	"strings"
	"time"
)

// Delays says how long the nodes wait before they change shards. Safety depends on none of them.
type Delays struct {
	// Cooldown is how long a shard is left alone after a split or merge. If its table limits the load,
	// LoadWindow applies instead, which is also the time over which load is averaged.
	Cooldown, LoadWindow time.Duration
	// Retire is how long an emptied shard is kept for the clients and watchers that still need it.
	Retire time.Duration
	// Long and Short are as in seats.Timeouts.
	Long, Short time.Duration
	// Step is a pause before each step of a split or merge, so that a test can interrupt it there.
	Step time.Duration
}

// Default returns the delays that nodes use.
func Default() Delays {
	return Delays{Cooldown: 10 * time.Second, LoadWindow: time.Minute, Retire: 10 * time.Minute, Long: 10 * time.Minute, Short: 10 * time.Second}
}

// Parse reads a list such as "cooldown=1s,long=5s". The delays that it leaves out keep their defaults.
func Parse(list string) (Delays, error) {
	d := Default()
	fields := map[string]*time.Duration{"cooldown": &d.Cooldown, "load-window": &d.LoadWindow, "retire": &d.Retire, "long": &d.Long, "short": &d.Short}
	for item := range strings.SplitSeq(list, ",") {
		name, text, _ := strings.Cut(item, "=")
		delay, err := time.ParseDuration(text)
		if err != nil || delay <= 0 || fields[name] == nil {
			return d, fmt.Errorf("%q: set cooldown, load-window, retire, long or short to a positive duration, as in long=5s", item)
		}
		*fields[name] = delay
	}
	return d, nil
}

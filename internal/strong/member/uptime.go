package member

import (
	"errors"
	"os"
	"strings"
	"time"

	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/shard"
)

// machineUptime reads the time since the machine was booted. Only Linux has these files, and elsewhere
// the result is empty.
func machineUptime() strong.Uptime {
	boot, noBoot := os.ReadFile("/proc/sys/kernel/random/boot_id")
	times, noTimes := os.ReadFile("/proc/uptime")
	seconds, _, _ := strings.Cut(string(times), " ")
	elapsed, malformed := time.ParseDuration(seconds + "s")
	if errors.Join(noBoot, noTimes, malformed) != nil {
		return strong.Uptime{}
	}
	return strong.Uptime{Boot: strings.TrimSpace(string(boot)), Elapsed: elapsed, Wall: shard.Time(time.Now().UnixNano())}
}

package main

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

// usage is the resources that this process (the client) and the servers have consumed so far.
type usage struct {
	clientCPU, serverCPU time.Duration
	coresCPU             time.Duration // the part of serverCPU that is not of replicas
	allocations          uint64        // heap allocations of the client
	contextSwitches      int64         // context switches of all threads of the servers
}

func usageOf(servers []int, cores int) (u usage, err error) {
	err = eachThread(servers, func(thread procfs.Proc) error {
		status, err := thread.NewStatus()
		u.contextSwitches += int64(status.TotalCtxtSwitches())
		return err
	})
	var (
		memory                         runtime.MemStats
		clientErr, serverErr, coresErr error
	)
	runtime.ReadMemStats(&memory)
	u.allocations = memory.Mallocs
	u.clientCPU, clientErr = processorTime(os.Getpid())
	u.serverCPU, serverErr = processorTime(servers...)
	u.coresCPU, coresErr = processorTime(servers[:cores]...)
	return u, errors.Join(err, clientErr, serverErr, coresErr)
}

func eachThread(pids []int, do func(procfs.Proc) error) error {
	for _, pid := range pids {
		threads, err := procfs.AllThreads(pid)
		if err != nil {
			return err
		}
		for _, thread := range threads {
			if err := do(thread); err != nil {
				return err
			}
		}
	}
	return nil
}

// processorTime is the user and system time of processes. It reads the clocks that
// clock_getcpuclockid(3) names: /proc counts in ticks, too coarse for an idle server.
func processorTime(pids ...int) (sum time.Duration, err error) {
	const schedulerClock = 2
	for _, pid := range pids {
		var t unix.Timespec
		if err := unix.ClockGettime(int32(^pid<<3|schedulerClock), &t); err != nil {
			return 0, fmt.Errorf("read the clock of process %d: %w", pid, err)
		}
		sum += time.Duration(t.Nano())
	}
	return sum, nil
}

package main

import (
	"encoding/binary"
	"fmt"
	"os"
	"strconv"
	"strings"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

// syscallCounter counts at the tracepoint that every system call passes, as `perf stat` does.
type syscallCounter struct {
	events []int // one for each thread, with the threads that it starts
}

// attach begins to count the calls of processes.
func (c *syscallCounter) attach(pids ...int) error {
	text, err := os.ReadFile("/sys/kernel/tracing/events/raw_syscalls/sys_enter/id")
	if err != nil {
		return err
	}
	id, err := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 64)
	if err != nil {
		return err
	}
	return eachThread(pids, func(thread procfs.Proc) error {
		attr := unix.PerfEventAttr{Type: unix.PERF_TYPE_TRACEPOINT, Config: id, Bits: unix.PerfBitInherit}
		fd, err := unix.PerfEventOpen(&attr, thread.PID, -1, -1, unix.PERF_FLAG_FD_CLOEXEC)
		if err == nil {
			c.events = append(c.events, fd)
		}
		return err
	})
}

func (c *syscallCounter) read() (calls float64, err error) {
	for _, fd := range c.events {
		var count [8]byte
		if _, err := unix.Read(fd, count[:]); err != nil {
			return 0, fmt.Errorf("read the count of system calls: %w", err)
		}
		calls += float64(binary.NativeEndian.Uint64(count[:]))
	}
	return calls, nil
}

func (c *syscallCounter) close() {
	for _, fd := range c.events {
		_ = unix.Close(fd) // nothing was written
	}
}

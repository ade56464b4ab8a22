package gateway

import (
	"net"

	"golang.org/x/sys/unix"
)

// maxUnsentBytes is enough to keep a fast connection busy between two writes.
const maxUnsentBytes = 128 << 10

// LimitSendBuffer bounds what the kernel queues for a client that does not read. That would be several
// MiB for each, which count towards the memory of a cgroup. Data in flight are not limited.
func LimitSendBuffer(conn *net.TCPConn) {
	if raw, err := conn.SyscallConn(); err == nil { // the connection works without the option
		_ = raw.Control(func(fd uintptr) {
			_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, maxUnsentBytes)
		})
	}
}

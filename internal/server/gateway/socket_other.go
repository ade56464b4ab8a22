//go:build !linux

package gateway

import "net"

// LimitSendBuffer does nothing, since only Linux charges the buffers of sockets to a process.
func LimitSendBuffer(*net.TCPConn) {}

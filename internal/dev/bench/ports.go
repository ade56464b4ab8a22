package main

import (
	"context"
	"fmt"
	"net"
	"strconv"

	"golang.org/x/sys/unix"
)

const loopback = "127.0.0.1"

// ports are sockets that are bound and do not listen. The kernel gives their ports to nobody who
// asks for a free one, while a server that is told the number may listen there.
type ports []int

// reserve returns a free address on loopback.
func (p *ports) reserve() (string, error) {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return "", fmt.Errorf("open a socket: %w", err)
	}
	*p = append(*p, fd)
	if err := unix.Bind(fd, &unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}); err != nil {
		return "", fmt.Errorf("find a free port: %w", err)
	}
	bound, err := unix.Getsockname(fd)
	if err != nil {
		return "", fmt.Errorf("read the port: %w", err)
	}
	addr := net.JoinHostPort(loopback, strconv.Itoa(bound.(*unix.SockaddrInet4).Port))
	return addr, unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1)
}

// reservePair returns the addresses of a member for its clients and for its peers.
func (p *ports) reservePair() (client, peer string, err error) {
	if client, err = p.reserve(); err == nil {
		peer, err = p.reserve()
	}
	return client, peer, err
}

func (p *ports) release() {
	for _, fd := range *p {
		_ = unix.Close(fd) // nothing was written
	}
}

// knock succeeds when somebody listens at addr.
func knock(ctx context.Context, addr string) error {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil {
		return err
	}
	return conn.Close()
}

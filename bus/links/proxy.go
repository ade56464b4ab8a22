package links

import (
	"context"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/kvnode/kvnode/internal/base/wait"
)

const (
	proxyBuffer = 64 << 10
	// A throttled connection passes its bytes in piecesPerSecond pieces, but in none below packetBytes.
	piecesPerSecond, packetBytes = 10, 1460
	// holdTime is how long a connection opened during a cut waits for the cut to heal. The dialler
	// has given up by then.
	holdTime = 5 * time.Second
	// dialTime is the timeout for dialling the target node.
	dialTime = time.Second
)

// gate blocks, throttles or delays the traffic in one direction.
type gate struct {
	mu     sync.Mutex
	passed chan struct{} // closed while the gate is open
	open   bool
	rate   int       // bytes per second; 0 is unlimited
	free   time.Time // when all bytes admitted so far will have passed

	latency latency
	bytes   int64 // that have passed
}

func newGate() *gate {
	g := &gate{passed: make(chan struct{}), open: true}
	close(g.passed)
	return g
}

func (g *gate) shut() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.open {
		g.open, g.passed = false, make(chan struct{})
	}
}

func (g *gate) release() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.open {
		g.open = true
		close(g.passed)
	}
}

// opened returns a channel that is closed once the gate is open.
func (g *gate) opened() <-chan struct{} {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.passed
}

func (g *gate) limit(rate int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.rate = rate
}

// pieceBytes returns how many bytes may enter at a time. On a slow link a whole buffer would be silence
// for seconds, during which the other connections wait too.
func (g *gate) pieceBytes() int {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.rate == 0 {
		return proxyBuffer
	}
	return min(max(g.rate/piecesPerSecond, packetBytes), proxyBuffer)
}

// enter returns how long the bytes must wait under the rate limit, which all connections through
// the gate share.
func (g *gate) enter(bytes int) time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.rate == 0 {
		return 0
	}
	now := time.Now()
	if g.free.Before(now) {
		g.free = now
	}
	g.free = g.free.Add(time.Duration(bytes) * time.Second / time.Duration(g.rate))
	return g.free.Sub(now)
}

func (g *gate) delay(l latency) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.latency = l
}

// pass counts bytes that have passed, and returns how long they take to arrive.
func (g *gate) pass(bytes int) time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.bytes += int64(bytes)
	return g.latency.draw()
}

func (g *gate) numBytes() int64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.bytes
}

// proxy forwards the connections that one node opens to another.
type proxy struct {
	listener net.Listener
	there    *gate         // from the dialling node
	back     *gate         // from the target node
	target   func() string // the target's current address
	cancel   context.CancelFunc
	wg       sync.WaitGroup

	mu    sync.Mutex // guards conns
	conns map[net.Conn]struct{}
}

func newProxy(there, back *gate, target func() string) (*proxy, error) {
	ctx, cancel := context.WithCancel(context.Background())
	listener, err := (&net.ListenConfig{}).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		cancel()
		return nil, fmt.Errorf("listen for a proxy: %w", err)
	}
	p := &proxy{listener: listener, there: there, back: back, target: target, cancel: cancel, conns: make(map[net.Conn]struct{})}
	p.wg.Go(func() { p.accept(ctx) })
	return p, nil
}

func (p *proxy) addr() string { return p.listener.Addr().String() }

func (p *proxy) accept(ctx context.Context) {
	for {
		conn, err := p.listener.Accept()
		if err != nil {
			return // closed
		}
		p.wg.Go(func() { p.forward(ctx, conn) })
	}
}

// forward connects conn to the target once both gates are open, and copies data until either side
// closes.
func (p *proxy) forward(ctx context.Context, conn net.Conn) {
	if !p.add(conn) {
		return
	}
	defer p.remove(conn)
	if !awaitGates(ctx, p.there, p.back) {
		return
	}
	dialer := net.Dialer{Timeout: dialTime}
	other, err := dialer.DialContext(ctx, "tcp", p.target())
	if err != nil || !p.add(other) {
		return
	}
	defer p.remove(other)
	var back sync.WaitGroup
	back.Go(func() { p.copy(ctx, p.back, conn, other) })
	p.copy(ctx, p.there, other, conn)
	back.Wait()
}

// awaitGates waits for each gate to open. It returns false after holdTime or when ctx is done.
func awaitGates(ctx context.Context, gates ...*gate) bool {
	timer := time.NewTimer(holdTime)
	defer timer.Stop()
	for _, g := range gates {
		select {
		case <-g.opened():
		case <-timer.C:
			return false
		case <-ctx.Done():
			return false
		}
	}
	return true
}

// copy copies from src to dst while the gate is open. It closes both when src ends.
func (p *proxy) copy(ctx context.Context, g *gate, dst, src net.Conn) {
	defer abort(dst)
	defer abort(src)
	w := &delayedWriter{dst: dst, gate: g}
	defer w.flush()
	buf := make([]byte, proxyBuffer)
	for {
		n, err := src.Read(buf[:g.pieceBytes()])
		if !sleep(ctx, g.enter(n)) {
			return
		}
		select {
		case <-g.opened():
		case <-ctx.Done():
			return
		}
		if n > 0 && w.write(ctx, buf[:n]) != nil || err != nil {
			return
		}
	}
}

// sleep waits for d. It returns false if ctx is done first.
func sleep(ctx context.Context, d time.Duration) bool { return d == 0 || wait.Sleep(ctx, d) }

// abort closes conn, ignoring the error.
func abort(conn net.Conn) { _ = conn.Close() }

// add tracks conn. If the proxy is closed, it closes conn and returns false.
func (p *proxy) add(conn net.Conn) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.conns == nil {
		abort(conn)
		return false
	}
	p.conns[conn] = struct{}{}
	return true
}

func (p *proxy) remove(conn net.Conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.conns, conn)
	abort(conn)
}

// reset breaks all connections.
func (p *proxy) reset() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for conn := range p.conns {
		if tcp, ok := conn.(*net.TCPConn); ok {
			_ = tcp.SetLinger(0) // the peer sees RST rather than FIN
		}
		abort(conn)
	}
}

// close stops the proxy and waits for its goroutines.
func (p *proxy) close() {
	p.cancel()
	_ = p.listener.Close() // makes accept return
	p.reset()
	p.mu.Lock()
	p.conns = nil
	p.mu.Unlock()
	p.wg.Wait()
}

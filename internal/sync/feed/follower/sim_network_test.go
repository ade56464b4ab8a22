package follower_test

// The simulated network, which implements follower.Transport. A core's address is its name.

import (
	"bytes"
	"context"
	"encoding/hex"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/internal/sync/feed/publisher"
)

func (w *world) coreAt(addr string) *core {
	return w.cores[slices.IndexFunc(w.cores, func(c *core) bool { return c.name == addr })]
}

func (w *world) Open(ctx context.Context, addr string, r feed.Request) (io.ReadCloser, error) {
	fetchesLarge, readsPatches := r.FetchesLarge, r.ReadsPatches
	r, err := feed.DecodeRequest(r.Encode())
	if err != nil {
		return nil, err
	}
	r.FetchesLarge, r.ReadsPatches = fetchesLarge, readsPatches
	name := fmt.Sprint(addr, " ", len(r.Tables), " ", time.Now().Format("05.000000000"))
	w.pauseAs(ctx, name, w.latency)
	w.mu.Lock()
	defer w.mu.Unlock()
	c := w.coreAt(addr)
	if c.isLost || w.onlyReachable != nil && w.onlyReachable != c {
		return nil, io.ErrClosedPipe
	}
	ctx, cancel := context.WithCancel(ctx)
	l := &link{world: w, name: name, ctx: ctx, cancel: cancel, packets: make(chan []byte, 2), isProbe: len(r.Tables) == 0, isOfDevice: r.IsDevice}
	c.breaks = append(c.breaks, cancel)
	p := c.publisher
	w.goroutines.Go(func() {
		defer close(l.packets)
		if err := p.Serve(ctx, publisher.Client{MayRead: func(string) bool { return true }, Keys: w.keysOf}, r, l); err != nil {
			w.violate("%s refuses the feed: %v", addr, err)
		}
	})
	return l, nil
}

func (w *world) Sync(ctx context.Context, addr, feedID string, s feed.Sync) error {
	w.pause(ctx, w.latency)
	w.mu.Lock()
	p := w.coreAt(addr).publisher
	w.mu.Unlock()
	return p.Sync("", feedID, s)
}

// link is both ends of a connection, with room for two writes in between.
type link struct {
	*world
	name    string
	ctx     context.Context //nolint:containedctx // it ends when the connection breaks
	cancel  context.CancelFunc
	packets chan []byte
	arrived bytes.Buffer
	unread  int // bytes of the frame that is being read

	isProbe, isOfDevice bool
}

// Write doubles the number of replicas in the answer to a probe, so that a move seems worthwhile.
func (l *link) Write(p []byte) (int, error) {
	if l.yield(l.name); l.ctx.Err() != nil {
		return 0, io.ErrClosedPipe
	}
	packet := slices.Clone(p)
	if l.isOfDevice {
		packet, _ = io.ReadAll(feed.Decompress(bytes.NewReader(p))) // the decoder notices an error
	} else if l.isProbe {
		first, _ := feed.NewDecoder(bytes.NewReader(p)).Next()
		first.Replicas *= 2
		packet = first.Append(nil)
	}
	l.mayDamage(packet)
	select {
	case l.packets <- packet:
		return len(p), nil
	case <-l.ctx.Done():
		return 0, io.ErrClosedPipe
	}
}

func (l *link) Flush() error {
	l.yield(l.name)
	return nil
}

// Read is called again after each frame has been applied, so it checks every snapshot.
func (l *link) Read(p []byte) (int, error) {
	if !l.isOfDevice {
		l.check()
	}
	if l.arrived.Len() == 0 {
		l.arrived.Write(<-l.packets)
		l.pauseAs(l.ctx, l.name, l.latency)
		l.mu.Lock()
		stall := time.Until(l.stalledUntil)
		l.mu.Unlock()
		wait(l.ctx, stall)
	}
	if l.unread == 0 {
		l.yield(l.name)
	}
	if l.ctx.Err() != nil {
		return 0, io.ErrClosedPipe
	}
	if l.unread == 0 {
		l.beginFrame()
	}
	n, err := l.arrived.Read(p)
	l.unread -= n
	return n, err
}

// beginFrame traces the next frame that has arrived, without the feed's random ID.
func (l *link) beginFrame() {
	rest := bytes.NewReader(l.arrived.Bytes())
	f, _ := feed.NewDecoder(rest).Next()
	l.unread, f.Feed = l.arrived.Len()-rest.Len(), ""
	l.mu.Lock()
	defer l.mu.Unlock()
	l.noteLocked(l.name, "delivers", hex.EncodeToString(f.Append(nil)))
}

func (l *link) Close() error {
	l.cancel()
	return nil
}

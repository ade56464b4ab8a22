package publisher

import (
	"context"
	"errors"
	"time"

	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/kv"
)

// chunk is a frame of a catch-up. Its sections are valid until the connection signals written.
type chunk struct {
	sections []byte
	cluster  *feed.Cluster
	isLast   bool
	// asksForSums says that the catch-up waits for the device after it.
	asksForSums bool
	written     chan struct{}
}

// catchUp sends one table to one replica: what has changed since its copy, or else all entries.
type catchUp struct {
	publisher *Publisher
	table     feed.Table
	// copy is the replica's copy of this very table, or nil. position goes with that of a strong table.
	copy     *feed.Copy
	position feed.Position
	peers    *peerCatchUp
	chunks   chan<- chunk
	// sendsPatches is set if the replica has asked for patches.
	sendsPatches bool
	device       *device // nil for any other replica
	// turn is one of the publisher's.
	turn chan struct{}

	// mode is Resume or FullCopy, and next the chunk that is being encoded.
	mode             feed.Kind
	next             chunk
	hasTurn, hasSent bool
	// omittedBytes is about how much larger the chunk's entries are once the replica has expanded them.
	omittedBytes int
	err          error // of sending, while entries are being visited
}

// run returns nil if the table is gone, because the connection will announce that.
func (c *catchUp) run(ctx context.Context) error {
	defer c.endTurn()
	send := c.sendEventual
	if identityOf(c.table).isStrong {
		send = c.sendStrong
	}
	err := send(ctx)
	switch {
	case errors.Is(err, kv.ErrNoTable):
		return nil
	case err != nil:
		return err
	case c.err != nil:
		return c.err
	}
	return c.finish(ctx)
}

func (c *catchUp) sendEventual(ctx context.Context) error {
	log, mode, err := c.openLog(ctx)
	switch {
	case err != nil:
		return err
	case mode == feed.Compare:
		return c.compareEventual(ctx)
	}
	defer log.Close()
	c.begin(ctx, mode, c.peers.cluster)
	for isDone := false; !isDone && c.err == nil; {
		isDone, err = log.Read(ctx, func(e *kv.Entry) bool {
			return c.device != nil && !feed.HasKey(c.table.Access.Read, e.Key) || c.add(ctx, e)
		})
		if errors.Is(err, kv.ErrNoTable) {
			return err
		} else if err != nil {
			return overrun("the catch-up of table %s has failed (%v)", c.table.Name, err)
		}
	}
	return c.sendAdded(ctx)
}

// openLog resumes from the replica's token if it can, before or after catching up with the peers.
// There is no log for a comparison.
func (c *catchUp) openLog(ctx context.Context) (feed.Log, feed.Kind, error) {
	source := c.publisher.cfg.Source
	resume := func() (feed.Log, error) {
		switch {
		case c.copy == nil:
			return nil, feed.ErrCannotResume
		case c.device != nil:
			return c.resumeDevice(ctx)
		}
		return source.Resume(ctx, c.table, c.copy.Token)
	}
	log, err := resume()
	if errors.Is(err, feed.ErrCannotResume) && !c.peers.isDone() {
		if err := c.peers.run(ctx, source); err != nil {
			return nil, 0, err
		}
		log, err = resume()
	}
	switch {
	case !errors.Is(err, feed.ErrCannotResume):
		return log, feed.Resume, err
	case c.device != nil:
		return nil, feed.Compare, nil
	}
	log, err = source.Copy(c.table)
	return log, feed.FullCopy, err
}

func (c *catchUp) sendStrong(ctx context.Context) error {
	source := c.publisher.cfg.Source
	// Even a first copy waits, because the replica may have seen that the table was dropped.
	if err := awaitPosition(ctx, source, c.position); err != nil {
		return err
	}
	view, _ := source.Strong()
	if view == nil {
		return errNoStrongReplica
	}
	defer view.Close()
	if !hasTable(view, c.table) {
		return kv.ErrNoTable
	}
	hasSameHistory := c.copy != nil && view.State().History == c.position.History
	if hasSameHistory && view.State().Version < c.position.Version {
		return errNoStrongReplica
	}
	if mustCompare := c.fetchesLarge() && c.copy != nil && c.copy.MustCompare; hasSameHistory && !mustCompare {
		c.begin(ctx, feed.Resume, nil)
		tables := map[uint64]feed.Table{c.table.ID: c.table}
		err := view.Changes(c.position.Version, tables, func(_, _ uint64, e *kv.Entry) bool { return c.add(ctx, e) })
		if !errors.Is(err, feed.ErrCannotResume) || c.hasSent {
			return err
		}
	}
	if c.fetchesLarge() {
		return c.compareStrong(ctx, view)
	}
	c.begin(ctx, feed.FullCopy, new(source.Cluster()))
	return view.Scan(c.table, func(e *kv.Entry) bool { return c.add(ctx, e) })
}

// begin starts the first chunk. It may be called again while nothing has been sent.
func (c *catchUp) begin(ctx context.Context, mode feed.Kind, cluster *feed.Cluster) {
	c.mode, c.next = mode, chunk{written: make(chan struct{}, 1)}
	if mode == feed.FullCopy {
		c.next.cluster = cluster
	}
	c.next.sections = feed.StartSection((&feed.Section{Kind: mode, Table: c.table.Name}).Append(nil), feed.CatchUp, c.table.Name)
	c.awaitTurn(ctx)
}

// add encodes an entry, and sends the chunk if it is full. It reports whether the catch-up continues.
func (c *catchUp) add(ctx context.Context, e *kv.Entry) bool {
	return c.addUpTo(ctx, e, feed.MaxInlineBytes)
}

// addUpTo is add with the size above which a device gets a reference.
func (c *catchUp) addUpTo(ctx context.Context, e *kv.Entry, maxInlineBytes int) bool {
	if c.err != nil {
		return false
	}
	var hashes []byte
	if c.device.getsSiblingHashes() {
		e, hashes = feed.HashSiblings(e)
	}
	start := len(c.next.sections)
	c.next.sections = append(c.appendEntry(c.next.sections, e), hashes...)
	if size := len(c.next.sections) - start; c.fetchesLarge() && size > maxInlineBytes {
		c.next.sections = append(c.next.sections[:start], referenceTo(e, size)...)
	}
	c.sendIfFull(ctx)
	return c.err == nil
}

func (c *catchUp) appendEntry(b []byte, e *kv.Entry) []byte {
	if c.sendsPatches {
		c.publisher.sent.offer(identityOf(c.table), e)
		if patched, ok := feed.AppendPatched(b, e, nil); ok {
			c.omittedBytes += siblingBytes(e)
			return patched
		}
	}
	return feed.AppendOverlaps(feed.AppendEntry(b, e), e)
}

func (c *catchUp) fetchesLarge() bool { return c.device != nil && c.device.fetchesLarge }

func (c *catchUp) chunkBytes() int {
	if c.device != nil {
		return min(deviceChunkBytes, c.publisher.cfg.chunkBytes())
	}
	return c.publisher.cfg.chunkBytes()
}

func (c *catchUp) sendIfFull(ctx context.Context) {
	if c.err != nil || len(c.next.sections) < c.chunkBytes() && c.omittedBytes < c.publisher.cfg.chunkBytes() {
		return
	}
	c.next.sections = feed.EndSection(c.next.sections, "")
	if c.err = c.send(ctx); c.err == nil {
		c.startChunk(ctx)
	}
}

// startChunk follows a chunk that has been sent.
func (c *catchUp) startChunk(ctx context.Context) {
	if (c.device != nil || c.publisher.cfg.Memory.Bytes() > 0) && cap(c.next.sections) > 2*c.chunkBytes() {
		c.next.sections = nil // it is not reserved while it waits for its turn
	}
	c.next.sections, c.next.cluster = feed.StartSection(c.next.sections[:0], feed.CatchUp, c.table.Name), nil
	c.omittedBytes = 0
	c.awaitTurn(ctx)
}

// finish sends the last chunk.
func (c *catchUp) finish(ctx context.Context) error {
	count := &c.publisher.cfg.Metrics.Resumes
	if c.mode == feed.FullCopy {
		count = &c.publisher.cfg.Metrics.FullCopies
	}
	count.Add(1)
	c.next.sections, c.next.isLast = (&feed.Section{Kind: feed.Synced, Table: c.table.Name}).Append(feed.EndSection(c.next.sections, "")), true
	return c.send(ctx)
}

// send gives up the turn, hands the chunk to the connection, and waits until it is written. The chunk is
// reserved first, so replicas that read slowly hold only as many as there is memory for.
func (c *catchUp) send(ctx context.Context) error {
	bytes := int64(cap(c.next.sections))
	if err := c.reserve(ctx, bytes); err != nil {
		return err
	}
	defer c.publisher.cfg.Memory.Release(bytes)
	c.endTurn()
	c.hasSent = true
	if err := ctx.Err(); err != nil { // the select would choose at random
		return err
	}
	select {
	case c.chunks <- c.next:
		<-c.next.written
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// reserve waits for memory for up to waitTimeout, because a catch-up that fails has to start again.
func (c *catchUp) reserve(ctx context.Context, bytes int64) error {
	limit := c.publisher.cfg.Memory
	for began := time.Now(); !limit.ReserveIfFree(bytes); {
		if time.Since(began) >= waitTimeout {
			return limit.TryReserve(bytes)
		}
		if !wait.Sleep(ctx, stepInterval) {
			return ctx.Err()
		}
	}
	return nil
}

func (c *catchUp) awaitTurn(ctx context.Context) {
	if c.hasTurn {
		return
	}
	if err := ctx.Err(); err != nil { // the select would choose at random
		c.err = err
		return
	}
	select {
	case c.turn <- struct{}{}:
		c.hasTurn = true
	case <-ctx.Done():
		c.err = ctx.Err()
	}
}

func (c *catchUp) endTurn() {
	if c.hasTurn {
		<-c.turn
		c.hasTurn = false
	}
}

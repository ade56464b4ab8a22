package plain

// Most of the cost of a small read is in its system calls, so reads that start at the same moment
// are pipelined (RFC 9112, section 9.3.2). The first caller opens a batch and yields, the others
// join it, and the first sends them all in one write on a connection from the pool. No batch waits
// for another.
//
// A server answers a batch in order, so a slow read would hold up the rest. Reads are therefore
// pipelined only while the server reports that those of their group take little time; see
// headerPipeline. If a batch fails or stalls nonetheless, each unanswered caller sends its read
// again by itself. That is why writes are multiplexed instead (multiplex.go).

import (
	"context"
	"errors"
	"net/http"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"time"
)

const (
	// minConcurrentReads is how many reads must be in progress for pipelining to be considered.
	minConcurrentReads = 8
	// fullBatchBytes is the size at which a batch takes no more requests.
	fullBatchBytes = 4 << 10
	// batchTimeout is the longest time for which a read can be held up by others.
	batchTimeout = 200 * time.Millisecond
	// maxGroups and maxGroupBytes limit the groups that a client remembers, and their names.
	maxGroups, maxGroupBytes = 256, 256
)

// Each read earns its group readAllowance, less the time that the server reports for it and its
// transferCost. Reads are pipelined while the group has minCredit.
const (
	// readAllowance is more than a read from memory takes, and less than a round trip to another
	// node or to a disk.
	readAllowance        = 50 * time.Microsecond
	minCredit, maxCredit = 3 * time.Millisecond, 50 * time.Millisecond
	creditAfterFailure   = -batchTimeout
	// smallBodyBytes is the size of the largest body for which pipelining is worthwhile.
	smallBodyBytes = 4 << 10
)

// pipeline batches the reads of one Request.Group. It is safe for concurrent use.
type pipeline struct {
	client *Client

	mu     sync.Mutex // guards the fields below
	credit time.Duration
	open   *batch // nil unless a batch is taking requests
}

// batch is a sequence of requests that are sent in one write.
type batch struct {
	heads      []byte
	size       int
	generation uint64 // the client's, when the batch was opened

	done      chan struct{}    // closed once responses is set
	responses []*http.Response // to the first requests, or to all; they hold no connection
}

// canOutlastBatch reports whether a read would have time to be sent again if its batch stalled.
// Otherwise another caller's slow read could make it miss its deadline.
func canOutlastBatch(ctx context.Context) bool {
	deadline, hasDeadline := ctx.Deadline()
	return ctx.Err() == nil && (!hasDeadline || time.Until(deadline) >= 2*batchTimeout)
}

func (c *Client) pipelineOf(group string) *pipeline {
	c.mu.Lock()
	defer c.mu.Unlock()
	p := c.pipelines[group]
	if p == nil {
		if c.pipelines == nil || len(c.pipelines) == maxGroups {
			c.pipelines = map[string]*pipeline{}
		}
		p = &pipeline{client: c}
		c.pipelines[strings.Clone(group)] = p
	}
	return p
}

// do is Client.Do for a read that may be pipelined.
func (p *pipeline) do(ctx context.Context, r Request) (_ *http.Response, wasSent bool, _ error) {
	r.offersPipeline = true
	began, generation := time.Now(), p.client.generation.Load()
	b, i := p.join(r)
	if b != nil {
		if i == 0 {
			p.lead(ctx, b)
		}
		if resp := b.await(ctx, i); resp != nil {
			p.note(resp, time.Since(began))
			return resp, true, nil
		}
	}
	resp, wasSent, err := p.client.doAlone(ctx, r, generation)
	p.note(resp, time.Since(began))
	return resp, wasSent || b != nil, err
}

// join adds a request to a batch and returns its position. The batch is nil if credit is lacking.
func (p *pipeline) join(r Request) (*batch, int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.credit < minCredit {
		return nil, 0
	}
	if p.open == nil || len(p.open.heads) >= fullBatchBytes {
		p.open = &batch{heads: make([]byte, 0, fullBatchBytes/4), generation: p.client.generation.Load(), done: make(chan struct{})}
	}
	b := p.open
	b.heads = r.appendHead(b.heads, p.client.Host)
	b.size++
	return b, b.size - 1
}

// lead lets other callers join a batch, and sends it if any did.
func (p *pipeline) lead(ctx context.Context, b *batch) {
	defer close(b.done)
	runtime.Gosched()
	p.seal(b)
	if b.size == 1 {
		return
	}
	err := b.send(ctx, p.client)
	if err != nil && !errors.Is(ctx.Err(), context.Canceled) && !errors.Is(err, errStale) {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.credit = creditAfterFailure
	}
}

func (p *pipeline) seal(b *batch) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.open == b {
		p.open = nil
	}
}

// note adjusts the credit after a read, whose response is nil if it failed. A distant server earns
// none, because its batches might time out.
func (p *pipeline) note(resp *http.Response, took time.Duration) {
	cost, isReported := reportedCost(resp)
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case isReported && took < batchTimeout/4:
		p.credit += readAllowance - cost
	case isReported:
		p.credit -= cost
	case p.credit > 0:
		p.credit -= 4 * readAllowance
	}
	p.credit = min(max(p.credit-transferCost(resp), creditAfterFailure), maxCredit)
}

// transferCost estimates how long the body of a response would hold up a batch. The server cannot
// report that, because it sends the headers first.
func transferCost(resp *http.Response) time.Duration {
	switch {
	case resp == nil:
		return 0
	case !fitsInBatch(resp):
		return batchTimeout
	default:
		return time.Duration((resp.ContentLength-1)/smallBodyBytes) * readAllowance
	}
}

func fitsInBatch(resp *http.Response) bool {
	return resp.ContentLength >= 0 && resp.ContentLength <= maxBatchedBytes
}

func reportedCost(resp *http.Response) (cost time.Duration, isReported bool) {
	if resp == nil {
		return 0, false
	}
	var report string
	if body, isPlain := resp.Body.(*wholeBody); isPlain {
		report = body.report
	} else {
		report = resp.Header.Get(headerPipeline)
	}
	number, ok := strings.CutPrefix(report, pipelineReport)
	if !ok {
		return 0, false
	}
	micros, err := strconv.ParseUint(number, 10, 32)
	return time.Duration(micros) * time.Microsecond, err == nil
}

// send sends the requests and collects their responses, up to the first error.
func (b *batch) send(ctx context.Context, client *Client) error {
	ctx, cancel := context.WithTimeout(ctx, batchTimeout)
	defer cancel()
	conn, err := client.take(ctx, 0, b.generation, false)
	if err != nil {
		return err
	}
	defer func() { conn.release(len(b.responses) == b.size) }()
	conn.out = append(conn.out[:0], b.heads...)
	if err := conn.send(ctx, 0, nil); err != nil {
		return err
	}
	b.responses = make([]*http.Response, 0, b.size)
	for range b.size {
		resp, err := conn.readWhole() //nolint:bodyclose // the request's caller closes it
		if err != nil {
			return err
		}
		b.responses = append(b.responses, resp) //nolint:bodyclose // likewise
	}
	return nil
}

// await returns the response to the request at position i, or nil if there is none.
func (b *batch) await(ctx context.Context, i int) *http.Response {
	select {
	case <-b.done:
		if i < len(b.responses) {
			return b.responses[i]
		}
	case <-ctx.Done():
	}
	return nil
}

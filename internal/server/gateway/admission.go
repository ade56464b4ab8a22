package gateway

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
)

// The memory limit that a node needs for each concurrent request, and for each stream. Streams can thus
// take at most half of the connections.
const (
	limitPerRequest = limitPerConnection
	limitPerStream  = 2 * limitPerConnection
)

// Limits configures admission control. There are no defaults. A small memory limit lowers MaxRequests
// and MaxStreams.
type Limits struct {
	// MaxRequests limits concurrent requests, and MaxStreams concurrent watches, scans and the like.
	MaxRequests, MaxStreams int
	// MaxBodyBytes limits the memory of all request bodies together.
	MaxBodyBytes int64
	// MaxStreamBytes limits the memory of the entries that streams are writing to their clients.
	MaxStreamBytes int64
}

// Stats is a snapshot of the counters of an Admission.
type Stats struct {
	// Requests counts the requests in progress, including streams.
	Requests int
	// BodyBytes and StreamBytes are the memory that is currently reserved.
	BodyBytes, StreamBytes int64
	// Overloaded counts the requests that were refused with kv.ErrOverloaded.
	Overloaded uint64
	// Unauthenticated, Forbidden and Throttled count the errors given to CountDenial.
	Unauthenticated, Forbidden, Throttled uint64
}

// Admission bounds the work and the memory that clients can demand of a node. Requests and bodies
// over a limit are refused at once with kv.ErrOverloaded; streams over MaxStreamBytes wait. A
// server also reserves a request's memory from the node's limit, with a [Reservation] or a [Pin]. It is
// safe for concurrent use.
type Admission struct {
	limits      Limits
	memory      *memlimit.Limit
	streamBytes wait.Budget
	pins        pins

	requests, streams, bodyBytes                      atomic.Int64
	overloaded, unauthenticated, forbidden, throttled atomic.Uint64
}

func newAdmission(limits Limits, memory *memlimit.Limit) *Admission {
	return &Admission{
		limits: limits,
		memory: memory,
		pins:   pins{values: map[pinKey]*pinnedValue{}},
	}
}

// Slot is the admission of one request or stream. The zero Slot holds nothing.
type Slot struct{ count *atomic.Int64 }

// Release frees the slot. Call it exactly once.
func (s Slot) Release() {
	if s.count != nil {
		s.count.Add(-1)
	}
}

// AdmitRequest takes a slot for a request that ends by itself.
func (a *Admission) AdmitRequest() (Slot, error) {
	return a.admit(&a.requests, fitInto(a.memory, int64(a.limits.MaxRequests), limitPerRequest), "requests")
}

// AdmitStream takes a slot for a response that may last until the client leaves. Streams have their
// own limit, so that idle watches cannot crowd out requests.
func (a *Admission) AdmitStream() (Slot, error) {
	return a.admit(&a.streams, fitInto(a.memory, int64(a.limits.MaxStreams), limitPerStream), "watches and matches")
}

func (a *Admission) admit(count *atomic.Int64, limit int64, what string) (Slot, error) {
	if count.Add(1) > limit {
		count.Add(-1)
		return Slot{}, a.Refuse(fmt.Sprintf("%d %s are in progress", limit, what))
	}
	return Slot{count}, nil
}

// shareOfEndUsers implements userlimit.Users.Shared. A write takes several times the memory of its body.
func (a *Admission) shareOfEndUsers() (numRequests, bodyBytes int64) {
	numRequests = fitInto(a.memory, int64(a.limits.MaxRequests), limitPerRequest) / 2
	if a.memory.IsCrowded() {
		numRequests /= crowdedDivisor
	}
	return numRequests, a.memory.Room() / 8
}

// streamsOfNewAccounts implements userlimit.Users.SharedStreams.
func (a *Admission) streamsOfNewAccounts() int64 {
	return fitInto(a.memory, int64(a.limits.MaxStreams), limitPerStream) / 2
}

// slotBytes returns the memory that comes with the slots in use.
func (a *Admission) slotBytes() int64 { return (a.requests.Load() + a.streams.Load()) * RequestBytes }

// fitInto returns wanted, but at most the memory limit divided by divisor.
func fitInto(memory *memlimit.Limit, wanted, divisor int64) int64 {
	if limit := memory.Bytes(); limit > 0 {
		return min(wanted, limit/divisor)
	}
	return wanted
}

// ReserveBody counts a request body towards MaxBodyBytes, until ReleaseBody.
func (a *Admission) ReserveBody(size int64) error {
	if a.bodyBytes.Add(size) > a.limits.MaxBodyBytes {
		a.bodyBytes.Add(-size)
		return a.Refuse(fmt.Sprintf("request bodies of %d bytes are in progress", a.limits.MaxBodyBytes))
	}
	return nil
}

// ReleaseBody returns memory reserved with ReserveBody.
func (a *Admission) ReleaseBody(size int64) { a.bodyBytes.Add(-size) }

// ReserveStream reserves memory for an entry while it is written to a client, to be returned with
// ReleaseStream. It waits until enough is free or ctx is done. A size above the limit is admitted
// once nothing else is reserved.
func (a *Admission) ReserveStream(ctx context.Context, size int64) error {
	return a.streamBytes.Acquire(ctx, size, a.limits.MaxStreamBytes)
}

// ReleaseStream returns memory reserved with ReserveStream.
func (a *Admission) ReleaseStream(size int64) { a.streamBytes.Release(size) }

// Refuse counts a refusal and returns kv.ErrOverloaded with the reason. A server calls it for limits
// of its own, such as the number of connections.
func (a *Admission) Refuse(reason string) error {
	a.overloaded.Add(1)
	return fmt.Errorf("%w: %s", kv.ErrOverloaded, reason)
}

// NumRefusals returns a number that grows with every refusal for lack of room, whether by this
// admission or by any other user of the node's memory.
func (a *Admission) NumRefusals() uint64 { return a.overloaded.Load() + a.memory.NumShortages() }

// CountDenial counts the error of a request if it is one of package access.
func (a *Admission) CountDenial(err error) {
	switch {
	case errors.Is(err, access.ErrUnauthenticated):
		a.unauthenticated.Add(1)
	case errors.Is(err, access.ErrForbidden):
		a.forbidden.Add(1)
	case errors.Is(err, access.ErrTooManyRequests):
		a.throttled.Add(1)
	}
}

// Stats returns the current counters.
func (a *Admission) Stats() Stats {
	return Stats{
		Requests:        int(a.requests.Load() + a.streams.Load()),
		BodyBytes:       a.bodyBytes.Load(),
		StreamBytes:     a.streamBytes.Held(),
		Overloaded:      a.overloaded.Load(),
		Unauthenticated: a.unauthenticated.Load(),
		Forbidden:       a.forbidden.Load(),
		Throttled:       a.throttled.Load(),
	}
}

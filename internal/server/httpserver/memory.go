package httpserver

// A request reserves from the node's memory limit what it holds beyond the allowance of its slot:
//
//   - its body as that arrives, and what the body will become before it is decoded (body.go);
//   - the values that its response refers to. Responses themselves are streamed (json_stream.go).
//
// A store that copies values reserves them itself, and leaves the reservation in the connection's
// account until the response is written. Nothing is refused after a write. A client that holds memory
// for long while others are refused loses its connection (slow.go).

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"reflect"
	"slices"

	"github.com/kvnode/kvnode/internal/server/gateway"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

const (
	// bufferBytes is the size of the buffer of a streamed response.
	bufferBytes = 32 << 10
	// maxStreamWaits is how often a stream that has begun waits for memory, 0.3 s each time.
	// By then, slow clients have lost theirs.
	maxStreamWaits = 33
)

// charge reserves memory until the request ends. A request that would not fit even alone is too large,
// so that its client does not retry it.
func (rw *responseWriter) charge(size int64) error {
	if err := rw.checkFits(rw.memory.Bytes() + size); err != nil {
		return err
	}
	if rw.ticket != nil {
		if err := rw.ticket.Cover(rw.memory.Bytes() + size); err != nil {
			return err
		}
	}
	return rw.memory.Grow(size)
}

func (rw *responseWriter) checkFits(size int64) error {
	if room := rw.server.config.Memory.Room(); size > room {
		return fmt.Errorf("%w: this one needs at least %d MiB of memory, and the node has %d MiB for requests (see --max-memory)",
			rest.ErrRequestTooLarge, (size+1<<20-1)>>20, room>>20)
	}
	return nil
}

// chargeAhead reserves memory for what the store is about to load, which is at most size bytes.
func (rw *responseWriter) chargeAhead(size int64) error {
	return rw.memory.Grow(rw.server.admission.Capped(size))
}

// chargeResponse reserves what a response refers to, unless the store has done so.
func (rw *responseWriter) chargeResponse(v reflect.Value) error {
	if rw.conn.accountBytes() > 0 || rw.pin.Bytes() > 0 {
		return nil
	}
	size := memoryOf(v, math.MaxInt64) + bufferBytes - rw.memory.Bytes()
	switch {
	case size <= 0:
	case rw.mayRefuse:
		return rw.memory.Grow(rw.server.admission.Capped(size))
	default:
		rw.memory.Force(size)
	}
	return nil
}

// heldBytes returns all memory that the request keeps in use.
func (rw *responseWriter) heldBytes() int64 {
	return rw.memory.Bytes() + rw.pin.Bytes() + rw.conn.accountBytes()
}

// pinResult pins the entry that a get has returned. If other requests are sending the same value, it
// replaces the entry's copy with theirs.
func (rw *responseWriter) pinResult(ctx context.Context, e *kv.Entry) error {
	size := entryBytes(*e)
	if size <= smallJSONBytes {
		return nil
	}
	if shared := rw.server.admission.PinnedCopy(e.Key, e.Value); !isSameSlice(shared, e.Value) {
		e.Siblings = slices.Clone(e.Siblings)
		for i, v := range e.Siblings {
			if bytes.Equal(v.Value, e.Value) {
				e.Siblings[i].Value = shared
			}
		}
		e.Value = shared
	}
	err := rw.pinEntry(ctx, *e, entryBytes(*e))
	rw.conn.releaseAccount()
	return err
}

// pinEntry reserves the size bytes that an entry refers to, until unpin or the end of the request.
func (rw *responseWriter) pinEntry(ctx context.Context, e kv.Entry, size int64) (err error) {
	if size <= smallJSONBytes || rw.server.config.Memory.Bytes() == 0 {
		return nil
	}
	origin := gateway.Stored
	switch {
	case rw.conn.accountBytes() > 0:
		origin = gateway.Reserved
	case rw.readsCopies || e.Content != nil:
		origin = gateway.Copied
	}
	admission := rw.server.admission
	otherBytes := admission.Capped(size - int64(len(e.Value)) + bufferBytes)
	for range maxStreamWaits {
		rw.pin, err = admission.Pin(ctx, e.Key, e.Value, otherBytes, origin)
		keepsWaiting := rw.wrote && origin == gateway.Stored && rw.ticket == nil // an end user has waited that long already
		if !keepsWaiting || !errors.Is(err, kv.ErrOverloaded) {
			break
		}
	}
	return err
}

func (rw *responseWriter) unpin() {
	rw.pin.Release()
	rw.pin = gateway.Pin{}
}

// valueOverheadBytes is what each value of a bag adds to an entry, apart from its own bytes.
const valueOverheadBytes = 96

// entryBytes returns the memory that an entry refers to.
func entryBytes(e kv.Entry) int64 {
	n := len(e.Key) + len(e.Value)
	for _, value := range e.Values {
		n += valueOverheadBytes + len(value)
	}
	for i := range e.Siblings {
		if value := e.Siblings[i].Value; !isSameSlice(value, e.Value) {
			n += len(value)
		}
	}
	if e.Base != nil {
		n += len(e.Base.Value)
	}
	return int64(n)
}

func isSameSlice(a, b []byte) bool { return len(a) == len(b) && (len(a) == 0 || &a[0] == &b[0]) }

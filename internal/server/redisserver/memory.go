package redisserver

// The memory of a connection.
//
// Whatever is large is reserved from the node's limit before it is allocated: the buffer of a request,
// its list of arguments, a transaction, and a reply, which package redis measures first. Without room,
// the command gets UNAVAILABLE, the rest of it is skipped, and the connection stays usable. It gets
// ERR instead if it would not fit even alone, which is never so for one legal value. A reply keeps its
// reservation until it is sent.
//
// Small buffers, queued replies and subscriptions are not reserved, but share a budget (usage.go). As
// that fills, connections keep less and reserve more. Above it, the largest connection is closed. So
// is one that holds memory which others need, and makes no progress (stalled.go).

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/kvnode/kvnode/internal/base/format/resp"
	"github.com/kvnode/kvnode/internal/features/redis"
	"github.com/kvnode/kvnode/kv"
)

const (
	// requestCopies counts a request's buffer, its batch, and two more to forward or replicate it.
	requestCopies = 4
	// oneValueBytes is the size of a request with the largest value, its key and its options.
	oneValueBytes = kv.MaxValueBytes + keptBufferBytes
	// argumentBytes covers an argument in the list, and the reply that it may have to itself.
	argumentBytes = 96
	// tinyReplyBytes replaces redis.SmallReplyBytes at the level reservesAll.
	tinyReplyBytes = 8 << 10
	// refusalPause is how long after a refusal a connection does not wait for room, so that the
	// commands of a pipeline do not wait one after another.
	refusalPause = time.Second
	// maxWaited is how long one command may have waited for room, and still wait again.
	maxWaited = 300 * time.Millisecond
)

var (
	errNoReplyRoom  = errors.New("no room for the reply, and nothing was written")
	errManyBuilding = fmt.Errorf("%w: too many clients ask for large replies; nothing was written", kv.ErrOverloaded)
)

// holdings is what a connection has reserved, in bytes.
type holdings struct {
	input, arguments, transaction, reply int
	// inputBuffer is the size of the buffer for which input was reserved.
	inputBuffer int
	// building is its share of Server.building.
	building  int
	refusedAt time.Time
	// waited is how long the current command has waited for room.
	waited time.Duration
	// covered and unreserved are what countMemory has last reported.
	covered, unreserved int
}

func (h *holdings) forRequest() int { return h.input + h.arguments + h.transaction }

// reserve raises one of the holdings to a size.
func (c *conn) reserve(held *int, bytes int) (err error) {
	if bytes <= *held {
		return nil
	}
	limit, more := c.server.cfg.Memory, int64(bytes-*held)
	began := time.Now()
	mayWait := began.Sub(c.held.refusedAt) >= refusalPause && c.held.waited < maxWaited
	if mayWait {
		err = limit.Reserve(c.server.ctx, more)
	} else {
		err = limit.TryReserve(more)
	}
	if c.held.waited += time.Since(began); err == nil {
		*held = bytes
		return nil
	}
	if mayWait {
		c.held.refusedAt = time.Now()
	}
	if held != &c.held.reply { // a reply may be for a later command than the request that is held
		bytes += c.held.forRequest() - *held
	}
	return cmp.Or(redis.CheckFitsAlone(limit, bytes), err)
}

// withCopies returns what to reserve for a request of this size in a buffer of this capacity, beside
// what it holds already. One legal value must get through when it is alone, so its copies count only up
// to two thirds of the room. The rest is for the previous value and the reply. The copies are brief, and
// no two such requests run at once.
func (c *conn) withCopies(size, buffer, beside int) int {
	all := buffer + (requestCopies-1)*size
	if size <= keptBufferBytes || size > oneValueBytes {
		return all
	}
	c.server.cfg.Memory.Refresh()
	return max(buffer, int(min(int64(all), c.server.cfg.Memory.Room()/3*2-int64(beside))))
}

func (c *conn) release(held *int) {
	if *held > 0 {
		c.server.cfg.Memory.Release(int64(*held))
		*held = 0
	}
}

func (c *conn) releaseAll() {
	c.endLargeReply()
	c.release(&c.held.input)
	c.release(&c.held.arguments)
	c.release(&c.held.transaction)
}

// mustReserve reports whether a buffer of this size needs a reservation.
func (c *conn) mustReserve(bytes int) bool {
	return bytes > keptBufferBytes || bytes > minBufferBytes && c.server.usage.isAt(reservesAll)
}

// growInput enlarges the buffer, which one incomplete command fills. It reserves all that the client
// has announced, so that large requests do not each hold a part and wait for the rest. Unless a
// memory limit has granted that, it allocates only in proportion to what has arrived.
func (c *conn) growInput() error {
	const maxBytes = resp.MaxRequestBytes + 2*keptBufferBytes
	size := min(max(2*len(c.input), minBufferBytes), maxBytes)
	whole := size
	switch known := c.parser.KnownBytes(); {
	case c.held.inputBuffer > len(c.input):
		whole = c.held.inputBuffer
	case known > keptBufferBytes && known > len(c.input)*5/4:
		whole = known + minBufferBytes // options may follow the value
	case max(known, len(c.input)) < oneValueBytes:
		whole = min(whole, oneValueBytes)
	}
	if c.mustReserve(whole) {
		if err := c.reserve(&c.held.input, c.withCopies(whole, whole, c.held.transaction)); err != nil {
			return cmp.Or(c.checkAnnounced(), err)
		}
		c.held.inputBuffer = whole
	}
	if u := &c.server.usage; u.isLimited() && u.buffered() < maxBufferedBytes/2 {
		size = whole
	}
	c.resizeInput(min(size, whole))
	return nil
}

// checkAnnounced returns the error that the incomplete command would get at a node with enough memory,
// if the length of the argument that is arriving shows that.
func (c *conn) checkAnnounced() error {
	size, command := c.parser.AnnouncedBytes(), redis.Lookup(resp.Name(c.input))
	switch {
	case size > resp.BulkSize(redis.MaxBytes):
		return errors.New(strings.TrimPrefix(errLargeRequest, "ERR "))
	case size > resp.BulkSize(redis.MaxValueBytes) && command != nil && command.Is(redis.Write) && !command.Is(redis.NoScript|redis.Removes):
		return fmt.Errorf("%w; nothing was written", redis.ErrLargeValue)
	}
	return nil
}

// releaseRequestCopies is called after a batch, and when a transaction takes over the copies. Only the
// first command in the buffer can be large, so those that follow it need not wait for its memory.
func (c *conn) releaseRequestCopies() {
	if copies := c.held.input - cap(c.input); copies > 0 {
		c.held.input -= copies
		c.release(&copies)
	}
}

func (c *conn) admitArguments(count int) error {
	return c.reserve(&c.held.arguments, count*argumentBytes)
}

// growTransaction makes room for queued commands of this size in all.
func (c *conn) growTransaction(size int) error {
	t := &c.transaction
	if size <= cap(t.Commands) || !c.mustReserve(size) {
		return nil
	}
	c.releaseRequestCopies()
	size = max(size, cap(t.Commands)*3/2)
	err := c.reserve(&c.held.transaction, size)
	if err == nil {
		t.Commands = append(make([]byte, 0, size), t.Commands...)
	}
	return err
}

// smallReplyBytes returns the size of the replies that need no reservation.
func (c *conn) smallReplyBytes() int {
	if c.server.usage.isAt(reservesAll) {
		return tinyReplyBytes
	}
	return redis.SmallReplyBytes
}

// reserveReply makes room for a reply of this size so far, which may grow to mostBytes. That lasts
// until the next sendReplies.
func (c *conn) reserveReply(bytes, mostBytes int) error {
	if err := c.reserve(&c.held.reply, bytes); err != nil {
		return fmt.Errorf("%w: %w", errNoReplyRoom, err)
	}
	if c.held.building == 0 {
		// Acquire alone would fail after the end of the context even if there is room.
		if building := c.server.building; !building.TryAcquire(int64(mostBytes)) && building.Acquire(c.ctx, int64(mostBytes)) != nil {
			return errManyBuilding
		}
		c.held.building = mostBytes
	}
	return nil
}

func (c *conn) endLargeReply() {
	if c.release(&c.held.reply); c.held.building > 0 {
		c.server.building.Release(int64(c.held.building))
		c.held.building = 0
	}
}

// releaseBuffers frees what the commands that have just been answered needed.
func (c *conn) releaseBuffers() {
	kept := keptBufferBytes
	if c.server.usage.isAt(freesBuffers) {
		kept = minBufferBytes
	}
	inputBytes := max(kept, len(c.input))
	if c.wasReadFull && !c.server.usage.isAt(reservesAll) {
		inputBytes = max(inputBytes, keptBufferBytes) // the pipeline continues
	}
	if cap(c.input) > inputBytes {
		c.resizeInput(inputBytes)
	}
	if cap(c.args) > resp.FewArguments {
		c.args = nil
	}
	c.out.Bytes, c.pending.Commands = emptied(c.out.Bytes, kept), emptied(c.pending.Commands, kept)
	c.pending.result.Replies = emptied(c.pending.result.Replies, kept)
	c.release(&c.held.input)
	c.held.inputBuffer = 0
	c.release(&c.held.arguments)
	if c.held.waited = 0; len(c.transaction.Commands) == 0 {
		c.release(&c.held.transaction)
	}
}

// emptied returns a buffer for reuse, or nil if it has grown large.
func emptied(buffer []byte, maxBytes int) []byte {
	if cap(buffer) > maxBytes {
		return nil
	}
	return buffer[:0]
}

// countMemory reports the size of everything but the outbox's queue, if it has changed.
func (c *conn) countMemory() {
	h := &c.held
	all := cap(c.input) + cap(c.out.Bytes) + cap(c.pending.Commands) + cap(c.pending.result.Replies) +
		c.transaction.size() + c.subscriptions.bytes
	covered := min(all, firstBuffersBytes+h.input+h.transaction+h.reply)
	if covered != h.covered || all-covered != h.unreserved {
		h.covered, h.unreserved = covered, all-covered
		c.outbox.setOtherBytes(h.covered, h.unreserved)
		c.server.limitMemory()
	}
}

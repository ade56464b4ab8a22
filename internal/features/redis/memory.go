package redis

// The memory of a run.
//
// Replies are measured before they are built. A run has room for a small reply. Once a command exceeds
// that, it only counts the bytes that it would write, and the run is discarded. The caller reserves
// that much, for which it can wait, and submits the batch again. If the caller is on another node, the
// Tx also reserves the replies itself.
//
// Everything else is charged as it is allocated: lists of arguments, the working set, changed fields,
// and the copies of written values. That cannot wait, because the table may be locked. If the node has
// no room, the command is refused as at a limit, and writes nothing.

import (
	"errors"
	"fmt"

	"github.com/kvnode/kvnode/internal/base/format/resp"
	"github.com/kvnode/kvnode/internal/base/memlimit"
)

const (
	// freeBytes is what a run may use without a reservation, and the step in which it reserves more.
	freeBytes = 64 << 10

	// These are rough sizes in memory. That of a key includes what its table needs to commit it.
	argumentBytes = 24
	usedKeyBytes  = 400
	fieldBytes    = 128
	// writeCopies counts the encoded value, and the frame in which it is replicated.
	writeCopies = 2
)

// ErrLargeValue refuses a value above MaxValueBytes.
var ErrLargeValue = fmt.Errorf("a string, hash or set has at most %d bytes: spread it over several keys", MaxValueBytes)

const errLargeReply = limitError("the reply has more than 24 MiB: ask for less at a time")

var errNeedsLargeReplies = errors.New("the replies exceed their room")

// unavailableError is like a limitError, but the command may succeed later.
type unavailableError string

func (e unavailableError) Error() string { return "UNAVAILABLE " + string(e) + "; nothing was written" }
func (unavailableError) isReply()        {}

// CheckFitsAlone returns an error if a request that needs this much memory in all would be refused even
// by an idle node. Unlike the limit's own refusal, it does not tell the client to try again.
func CheckFitsAlone(limit *memlimit.Limit, bytes int) error {
	if room := limit.Room(); int64(bytes) > room {
		return fmt.Errorf("this needs at least %d MiB of memory, and the node has %d MiB for requests: split it, or raise --max-memory",
			(bytes+1<<20-1)>>20, room>>20)
	}
	return nil
}

// account is the memory of a Tx until Release. A run that is repeated reuses it.
type account struct {
	limit          *memlimit.Limit
	used, reserved int
	// byCaller is Batch.ReservedBytes.
	byCaller int
	// replies is the part of used that outlasts a run.
	replies int
	// writes and scriptReply are the largest sizes of those that are covered.
	writes, scriptReply int
}

func (a *account) release() {
	if a.reserved > 0 {
		a.limit.Release(int64(a.reserved))
	}
	*a = account{}
}

// charge counts memory that is about to be allocated, and stops the batch if there is no room.
func (s *workingSet) charge(bytes int) {
	if s.memory.used += bytes; s.memory.used > s.memory.reserved+freeBytes {
		s.reserve()
	}
}

func (s *workingSet) reserve() {
	if s.failure != nil {
		return
	}
	if err := s.memory.limit.TryReserve(int64(s.memory.used - s.memory.reserved)); err != nil {
		if never := CheckFitsAlone(s.memory.limit, s.memory.used+s.memory.byCaller); never != nil {
			s.fail(limitError(never.Error()))
		} else {
			s.fail(unavailableError(err.Error()))
		}
		return
	}
	s.memory.reserved = s.memory.used
}

// chargeGrowth charges for copies of something whose size may have exceeded what is covered.
func (s *workingSet) chargeGrowth(covered *int, size, copies int) {
	if size > *covered {
		s.charge(copies * (size - *covered))
		*covered = size
	}
}

// split lists the arguments of the first command in tx.args, unless the batch has stopped.
func (tx *Tx) split(commands []byte) (rest []byte) {
	if n := resp.ManyArguments(commands); n > cap(tx.args) {
		tx.charge(n * argumentBytes)
	}
	if tx.failure != nil {
		tx.args = tx.args[:0]
		return resp.Rest(commands)
	}
	tx.args, rest = resp.Split(commands, tx.args[:0])
	return rest
}

// replySpace is the room for the replies of a run.
type replySpace struct {
	bytes int
	// isReserved says that the room was measured by an earlier run.
	isReserved bool
	// measured is the size of the replies that were discarded for lack of room, or 0.
	measured int
}

func replySpaceOf(b *Batch) replySpace {
	switch {
	case b.ReplyBytes > 0:
		return replySpace{bytes: b.ReplyBytes, isReserved: !b.OnlySmallReplies}
	case b.OnlySmallReplies || b.Memory.Bytes() > 0:
		return replySpace{bytes: SmallReplyBytes}
	}
	return replySpace{bytes: MaxBytes}
}

// hasReplyRoom reports whether more bytes are to be written. If not, they are counted as measured, or
// the batch has stopped.
func (tx *Tx) hasReplyRoom(more int) bool {
	size := len(tx.out.Bytes) + tx.messageBytes + more
	if tx.out == &tx.replies {
		size += tx.space.measured
	}
	switch {
	case size > MaxBytes:
		tx.fail(errLargeReply)
	case tx.out != &tx.replies:
		tx.chargeGrowth(&tx.memory.scriptReply, size, 1)
	case size > tx.space.bytes:
		tx.space.measured += max(len(tx.out.Bytes)+more, 1)
		if tx.out.Bytes = tx.out.Bytes[:0]; cap(tx.out.Bytes) > SmallReplyBytes {
			tx.out.Bytes = nil
		}
		return false
	}
	return tx.failure == nil
}

// neededReplyBytes leaves room for values that grow meanwhile. Unless the replies are large enough for a
// batch of their own, it also leaves room for those of the commands that follow.
func (tx *Tx) neededReplyBytes() int {
	size := tx.space.measured + tx.messageBytes
	if size += size / 32; size < 2*SmallReplyBytes && tx.result.Consumed < len(tx.batch.Commands) {
		size += batchReplyBytes
	}
	return min(size, MaxBytes)
}

// hasFilledSpace reports whether the replies have about the size that was measured.
func (tx *Tx) hasFilledSpace() bool {
	return tx.space.isReserved && len(tx.replies.Bytes)+tx.messageBytes >= tx.space.bytes-tx.space.bytes/16
}

// reserveReplies makes room for the measured replies, and for the frame in which they are sent.
func (tx *Tx) reserveReplies() {
	size := tx.neededReplyBytes()
	tx.failure = nil
	if tx.charge(2*size - tx.memory.replies); tx.failure == nil {
		tx.space, tx.memory.replies = replySpace{bytes: size, isReserved: true}, 2*size
	}
}

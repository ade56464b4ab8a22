package history

import (
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"hash/crc32"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/base/record"
	"github.com/kvnode/kvnode/kv"
)

const (
	// cursorNow skips all edits so far.
	cursorNow = "now"
	// cursorFormat is the first byte of a cursor. CBOR follows, and then a checksum of both.
	cursorFormat = 1
	// maxCursorBytes bounds the text of a cursor, in which a member takes at most 38 bytes.
	maxCursorBytes = 64 << 10
)

var errBadFeedCursor = fmt.Errorf(
	"%w: this is not a cursor of the feed of edits: pass 'next' of the previous page unchanged, or 'now', or nothing", kv.ErrBadToken)

// feedCursor says what a consumer has read of a table's feed. Consumers store it, so later releases must read it.
type feedCursor struct {
	// Table is the hash of the table's name.
	Table   uint64  `cbor:"1,keyasint"`
	History TableID `cbor:"2,keyasint"`
	// Origin is one of Engine.Origins.
	Origin uint64 `cbor:"3,keyasint"`
	// Time is when the consumer last had all edits of some node, or began to read.
	Time clock.Timestamp `cbor:"4,keyasint"`
	// Logs has a position for each member, by the hash of its name. A missing one is at the start.
	Logs map[uint64]logPosition `cbor:"5,keyasint,omitempty"`
	// MergedAt is the latest Table.MergedAt of which the consumer has been told.
	MergedAt int64 `cbor:"6,keyasint,omitempty"`
}

// logPosition is a consumer's place in the log of one member.
type logPosition struct {
	_ struct{} `cbor:",toarray"`
	// Number is that of the last item that the consumer needs no more.
	Number uint64
	// DropVersion is that of the member's totals when the consumer last read there. It knows of the drops until then.
	DropVersion uint64
}

func hashOfName(name string) uint64 { return xxh3.HashString(name) }

func (c feedCursor) encode(codec record.Codec) string {
	b := append([]byte{cursorFormat}, codec.Encode(c)...)
	return cursorOf(binary.BigEndian.AppendUint32(b, crc32.ChecksumIEEE(b)))
}

// parseFeedCursor decodes a cursor that must be of the named table.
func parseFeedCursor(codec record.Codec, text, table string) (feedCursor, error) {
	if len(text) > maxCursorBytes {
		return feedCursor{}, errBadFeedCursor
	}
	b, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || len(b) <= crc32.Size || b[0] != cursorFormat {
		return feedCursor{}, errBadFeedCursor
	}
	body, sum := b[:len(b)-crc32.Size], b[len(b)-crc32.Size:]
	if crc32.ChecksumIEEE(body) != binary.BigEndian.Uint32(sum) {
		return feedCursor{}, errBadFeedCursor
	}
	c, err := record.Decode[feedCursor](codec, body[1:])
	if err != nil {
		return feedCursor{}, errBadFeedCursor
	}
	if c.Table != hashOfName(table) {
		return feedCursor{}, fmt.Errorf("%w: the cursor is of another table than %.64s: keep one cursor for each table", kv.ErrBadToken, table)
	}
	return c, nil
}

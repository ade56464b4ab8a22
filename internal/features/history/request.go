package history

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/base/format/patch"
	"github.com/kvnode/kvnode/internal/base/record"
	"github.com/kvnode/kvnode/internal/features/content/source"
	"github.com/kvnode/kvnode/kv"
)

// operation is what one member asks of another. The numbers are part of the protocol.
type operation uint8

const (
	// opList asks for Limit edits of Key, after the position After.
	opList operation = iota + 1
	// opFind asks for the edits of Key whose IDs begin with Digits.
	opFind
	// opTrash asks for Limit deleted keys with the prefix Key, after the key After.
	opTrash
	// opLog asks for Limit log items after Number.
	opLog
	// opFetch asks for the edits of Items, with their values.
	opFetch
	// opLock and opUnlock are for the lock of Key, and Number is the caller's token. The table needs no history.
	opLock
	opUnlock
)

// maxFetchBytes ends the answer to an opFetch. It counts whole values, which the receiver has in memory together.
const maxFetchBytes = 2 << 20

var errOtherHistory = errors.New("the member has another history of the table")

type request struct {
	Op     operation `cbor:"1,keyasint"`
	Table  string    `cbor:"2,keyasint"`
	ID     TableID   `cbor:"3,keyasint"`
	Key    []byte    `cbor:"4,keyasint,omitempty"`
	After  []byte    `cbor:"5,keyasint,omitempty"`
	Limit  int       `cbor:"6,keyasint,omitempty"`
	Digits string    `cbor:"7,keyasint,omitempty"`
	Number uint64    `cbor:"8,keyasint,omitempty"`
	Items  []logItem `cbor:"9,keyasint,omitempty"`
}

type response struct {
	Edits   []sentEdit `cbor:"1,keyasint,omitempty"`
	HasMore bool       `cbor:"2,keyasint,omitempty"`
	// Expired, Created and Evicted are from the summary of the request's key.
	Expired clock.Timestamp `cbor:"3,keyasint,omitempty"`
	Created clock.Timestamp `cbor:"4,keyasint,omitempty"`
	Evicted clock.Timestamp `cbor:"8,keyasint,omitempty"`
	// IsComplete says that the member has an entry for each write that has reached it, as far as any member has.
	IsComplete bool      `cbor:"5,keyasint,omitempty"`
	Items      []logItem `cbor:"6,keyasint,omitempty"`
	// Number is that of the last log item or, for opFetch, the number of items that were looked up.
	Number uint64 `cbor:"7,keyasint,omitempty"`
	// IsRestored and HasGap are for opList, and come from the totals and the key's summary.
	IsRestored bool `cbor:"9,keyasint,omitempty"`
	HasGap     bool `cbor:"10,keyasint,omitempty"`
	// Rebased has the IDs of the Items whose entries have Details.Sent.
	Rebased []ID `cbor:"11,keyasint,omitempty"`
	// Dropped is for opLog, and has LastDropped and DropVersion of the totals.
	Dropped logPosition `cbor:"12,keyasint,omitzero"`

	from source.Member
}

// sentEdit has a key only for opTrash and opFetch, and values only for opFetch. Their source is the first value of the
// edit before.
type sentEdit struct {
	Head

	Key        []byte        `cbor:"16,keyasint,omitempty"`
	Values     *packedValues `cbor:"17,keyasint,omitempty"`
	SentValues *packedValues `cbor:"30,keyasint,omitempty"`
}

// Serve answers the request of a member.
func (s *Service) Serve(ctx context.Context, encoded []byte) ([]byte, error) {
	r, err := record.Decode[request](s.store.codec, encoded)
	if err != nil {
		return nil, fmt.Errorf("decode the request: %w", err)
	}
	if !s.engine.Ready() {
		return nil, kv.ErrNotReady
	}
	if r.Op == opLock || r.Op == opUnlock {
		answer, err := s.answer(ctx, nil, r)
		return s.store.codec.Encode(answer), err
	}
	if isQuery := r.Op != opLog && r.Op != opFetch; isQuery { // copying must not cause syncs
		if _, err := s.engine.Table(ctx, r.Table); err != nil {
			return nil, err
		}
	}
	tables := s.engine.Tables()
	at := slices.IndexFunc(tables, func(t *Table) bool { return t.ID == r.ID })
	if at < 0 {
		return nil, errOtherHistory
	}
	answer, err := s.answer(ctx, tables[at], r)
	return s.store.codec.Encode(answer), err
}

// call asks one member, which may be this node.
func (s *Service) call(ctx context.Context, m source.Member, t *Table, r request) (response, error) {
	if m.Name == s.cfg.Name {
		return s.answer(ctx, t, r)
	}
	r.Table, r.ID = t.Name, t.ID
	encoded, err := s.cfg.Call(ctx, m.ID, s.store.codec.Encode(r))
	if err != nil {
		return response{}, err
	}
	return record.Decode[response](s.store.codec, encoded)
}

func (s *Service) answer(ctx context.Context, t *Table, r request) (out response, _ error) {
	b := s.store.newBatch()
	r.Limit = min(max(r.Limit, 1), kv.MaxHistoryLimit)
	switch r.Op {
	case opList:
		out = answerList(b.open(t, string(r.Key)), r)
		// These are read last, since an entry may have been evicted meanwhile.
		out.HasGap = b.open(t, string(r.Key)).HasGap || s.store.loadTotals(b, t.ID).HasGap
		out.IsRestored = s.store.loadTotals(b, t.ID).IsRestored
	case opFind:
		isComplete := b.disk != nil && s.isComplete(t)
		out = answerFind(b.open(t, string(r.Key)), r)
		out.IsComplete = isComplete
	case opTrash:
		out = s.answerTrash(ctx, b, t, r)
	case opLog:
		out = s.answerLog(b, t, r)
		out.Dropped = lastDrop(b, t)
	case opFetch:
		b.withLookups(func() { out = answerFetch(b, t, r) })
	case opLock, opUnlock:
		out = s.locks.answer(&r)
	default:
		return out, fmt.Errorf("%w: operation %d on a history", kv.ErrUnsupported, r.Op)
	}
	return out, b.err
}

// lastDrop must be called after the log has been read, since an entry may have been evicted meanwhile.
func lastDrop(b *batch, t *Table) logPosition {
	onDisk, _ := get[totals](b, t.ID.row(totalsTag, ""))
	return logPosition{Number: onDisk.LastDropped, DropVersion: onDisk.DropVersion}
}

func answerList(k *keyHistory, r request) response {
	heads, hasMore := k.page(r.After, r.Limit)
	out := response{HasMore: hasMore, Expired: k.Expired}
	for _, h := range heads {
		out.Edits = append(out.Edits, sentEdit{Head: h})
	}
	return out
}

func answerFind(k *keyHistory, r request) response {
	out := response{Expired: k.Expired, Created: k.Created, Evicted: k.Evicted}
	for _, id := range k.matching(r.Digits) {
		if h, isKept := k.head(id); isKept {
			k.markUndone(&h, k.bulkUndos())
			out.Edits = append(out.Edits, sentEdit{Head: h})
		}
	}
	return out
}

func (s *Service) answerTrash(ctx context.Context, b *batch, t *Table, r request) (out response) {
	const maxScans = 8
	after := string(r.After)
	for range maxScans {
		b.fail(ctx.Err())
		keys, _ := keysAfter[bool](b, t.ID, deletedTag, string(r.Key), after)
		if len(keys) == 0 {
			return out
		}
		for _, after = range keys {
			h, isInTrash := s.trashOf(ctx, b, t, after)
			switch {
			case !isInTrash:
			case len(out.Edits) == r.Limit:
				out.HasMore = true
				return out
			default:
				out.Edits = append(out.Edits, sentEdit{Head: h, Key: []byte(after)})
			}
		}
	}
	// Most of these keys have been revived. An item that is not a delete says where the page ends.
	out.Edits, out.HasMore = append(out.Edits, sentEdit{Key: []byte(after)}), true
	return out
}

func (s *Service) trashOf(ctx context.Context, b *batch, t *Table, key string) (Head, bool) {
	if !s.engine.IsAbsent(ctx, t, key) {
		return Head{}, false
	}
	if k := b.open(t, key); k.Trash != nil {
		return k.head(k.Trash.ID)
	}
	return Head{}, false
}

func (s *Service) answerLog(b *batch, t *Table, r request) response {
	out, last := response{Number: r.Number}, s.store.loadTotals(b, t.ID).LastNumber
	if r.Number > last {
		out.Number = 0 // the member has followed a log that this node has lost
	}
	b.scan(t.ID.logRow(out.Number+1), t.ID.logRow(last+1), func(row, value []byte) bool {
		out.Items = append(out.Items, decode[logItem](b, value))
		out.Number = numberOfLogRow(row)
		out.HasMore = len(out.Items) == r.Limit
		return !out.HasMore
	})
	b.withLookups(func() { describeItems(b, t, &out) })
	return out
}

// describeItems adds to a part of the log what its entries are.
func describeItems(b *batch, t *Table, out *response) {
	for i, it := range out.Items {
		a, isEntry := b.attemptOf(t.ID, it)
		if !isEntry {
			continue
		}
		out.Items[i].Accepted, out.Items[i].LacksBase = a.Accepted, a.LacksBase
		if a.isRebased {
			out.Rebased = append(out.Rebased, it.ID)
		}
	}
}

func answerFetch(b *batch, t *Table, r request) (out response) {
	var previous []byte
	size := 0
	for _, it := range r.Items {
		if size >= maxFetchBytes {
			break
		}
		out.Number++
		if e, isKept := b.open(t, string(it.Key)).edit(it.ID); isKept {
			values := &packedValues{First: patch.NewDelta(previous, e.firstValue()), Second: e.secondDelta()}
			out.Edits = append(out.Edits, sentEdit{Head: e.Head, Key: it.Key, Values: values, SentValues: e.packSent()})
			previous = e.firstValue()
			size += e.size()
		}
	}
	return out
}

// fetch gets the edits of the first items from a member, as far as it still has them, and returns the other items.
func (s *Service) fetch(ctx context.Context, m source.Member, t *Table, items []logItem) (edits []Edit, left []logItem, _ error) {
	answer, err := s.call(ctx, m, t, request{Op: opFetch, Items: items})
	if err != nil {
		return nil, nil, err
	}
	lacksValues := slices.ContainsFunc(answer.Edits, func(e sentEdit) bool { return e.Values == nil })
	if lacksValues || answer.Number == 0 || answer.Number > uint64(len(items)) {
		return nil, nil, errors.New("the answer is malformed")
	}
	var previous []byte
	for _, sent := range answer.Edits {
		e := Edit{Head: sent.Head, Key: string(sent.Key)}
		if err := e.unpack(previous, *sent.Values); err != nil {
			return nil, nil, err
		}
		if err := e.unpackSent(sent.SentValues); err != nil {
			return nil, nil, err
		}
		edits, previous = append(edits, e), e.firstValue()
	}
	return edits, items[answer.Number:], nil
}

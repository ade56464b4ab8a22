package shard

// Remote views.
//
// A node without a replica reads through a view that another node keeps open. The other node exports
// the view's header, and then answers queries for ranges of stored rows. Everything above the rows,
// such as expiry and the change log, works as in a local view. Package strong carries the messages.

import (
	"cmp"
	"slices"

	"github.com/kvnode/kvnode/internal/strong/internal/codec"
	"github.com/kvnode/kvnode/internal/strong/store"
)

// A scan fetches rows in batches that grow from minFetchBytes to maxFetchBytes, so that a short one
// is cheap and a long one needs few round trips.
const minFetchBytes, maxFetchBytes = 8 << 10, 512 << 10

// maxPrefetchBytes is the largest value that is sent with the header of a view.
const maxPrefetchBytes = 16 << 10

// RemoteSource is the connection to a view on another node.
type RemoteSource interface {
	// Fetch returns the result of [View.Answer] at that node.
	Fetch(query []byte) ([]byte, error)
	Close()
}

// Export returns the header from which [OpenRemote] builds a view. It includes the given keys, so
// that reading them needs no further round trip, unless they are large.
func (v *View) Export(keys ...Key) []byte {
	var rows []row
	for _, k := range keys {
		switch e, err := v.stored(k); {
		case err != nil || len(e.Value) > maxPrefetchBytes: // the reader asks again
		case e.Version != 0:
			rows = append(rows, row{v.data + string(k), e.encode()})
		default:
			rows = append(rows, row{key: v.data + string(k)})
		}
	}
	return codec.Encode(func(c *codec.Coder) { v.codeHeader(c, &rows) })
}

// OpenRemote returns a view that reads from source, and closes that when it is closed.
func OpenRemote(header []byte, source RemoteSource) (*View, error) {
	rows := &remoteRows{RemoteSource: source}
	v := &View{frozen: rows}
	if err := codec.Decode(header, func(c *codec.Coder) { v.codeHeader(c, &rows.known) }); err != nil {
		return nil, err
	}
	v.rows, v.prefix, v.data = rows, v.id.rows(stateRows), v.id.dataPrefix()
	return v.Share(), nil
}

func (v *View) codeHeader(c *codec.Coder, rows *[]row) {
	codec.Number(c, &v.id)
	c.Numbers(&v.origin, &v.level)
	v.keys.code(c)
	codec.List(c, (*[]Span)(&v.served), (*Span).code)
	codec.Number(c, &v.version)
	codec.Number(c, &v.compacted)
	codec.Number(c, &v.time)
	codec.Number(c, &v.nextExpiry)
	codec.List(c, rows, (*row).code)
}

// Answer returns the rows that a remote view asks for.
func (v *View) Answer(query []byte) ([]byte, error) {
	var q rowQuery
	if err := codec.Decode(query, q.code); err != nil {
		return nil, err
	}
	var b rowBatch
	var unreadable error
	room := min(q.bytes, maxFetchBytes)
	err := v.rows.Scan(q.from, q.to, q.order, func(key string, value []byte) bool {
		value, unreadable = v.snapshotRow(key, value)
		b.rows, room = append(b.rows, row{key, value}), room-len(key)-len(value)
		b.isCut = room <= 0
		return !b.isCut && unreadable == nil
	})
	return codec.Encode(b.code), cmp.Or(err, unreadable)
}

// rowQuery asks for the first rows of an extent, up to about a number of bytes.
type rowQuery struct {
	extent

	order store.Order
	bytes int
}

func (q *rowQuery) code(c *codec.Coder) {
	codec.Bytes(c, &q.from)
	codec.Bytes(c, &q.to)
	c.Bool((*bool)(&q.order))
	codec.Number(c, &q.bytes)
}

// rowBatch answers a rowQuery. isCut says that more rows may follow.
type rowBatch struct {
	rows  []row
	isCut bool
}

func (b *rowBatch) code(c *codec.Coder) {
	codec.List(c, &b.rows, (*row).code)
	c.Bool(&b.isCut)
	c.Require(!b.isCut || len(b.rows) > 0)
}

// remoteRows implements store.Frozen. known holds the rows that came with the header.
type remoteRows struct {
	RemoteSource

	known []row
}

func (r *remoteRows) Get(key string) (found []byte, err error) {
	if i := slices.IndexFunc(r.known, func(r row) bool { return r.key == key }); i >= 0 {
		return r.known[i].value, nil
	}
	err = r.Scan(key, key+"\x00", store.Ascending, func(_ string, value []byte) bool {
		found = value
		return false
	})
	return found, err
}

func (r *remoteRows) Scan(from, to string, order store.Order, visit func(string, []byte) bool) error {
	for q := (rowQuery{extent{from, to}, order, minFetchBytes}); q.from < q.to; q.bytes = min(4*q.bytes, maxFetchBytes) {
		var b rowBatch
		answer, err := r.Fetch(codec.Encode(q.code))
		if err := cmp.Or(err, codec.Decode(answer, b.code)); err != nil {
			return err
		}
		for _, r := range b.rows {
			if !visit(r.key, r.value) {
				return nil
			}
		}
		switch {
		case !b.isCut:
			return nil
		case order == store.Ascending:
			q.from = b.rows[len(b.rows)-1].key + "\x00"
		default:
			q.to = b.rows[len(b.rows)-1].key
		}
	}
	return nil
}

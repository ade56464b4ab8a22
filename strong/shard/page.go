package shard

import (
	"github.com/kvnode/kvnode/strong/internal/codec"
	"github.com/kvnode/kvnode/strong/store"
)

// changeOverhead is what a change counts for in the change log beside its key and value. All replicas
// must agree on it.
const changeOverhead = 24

// page is the part of the change log that one entry of Raft's log has made. While that entry is there the
// page has no values, and says where in the entry they are. Whether it has them is each replica's own affair;
// in snapshots it always does.
type page struct {
	index uint64
	// bytes is what its changes count for.
	bytes int
	// changes are encoded one after the other, by version and then by key.
	changes []byte
	// values has one for each change, or none.
	values [][]byte
}

func (p *page) code(c *codec.Coder) {
	c.Numbers(&p.index)
	codec.Number(c, &p.bytes)
	codec.Bytes(c, &p.changes)
	codec.List(c, &p.values, func(v *[]byte, c *codec.Coder) { codec.Bytes(c, v) })
}

// change is an Entry without its value, and with Fate Stored the write that has that.
type change struct {
	Entry
	source
}

// source counts the proposals of an entry of Raft's log, and the writes of one of them.
type source struct{ proposal, write uint64 }

func (h *change) code(c *codec.Coder) {
	codec.Bytes(c, &h.Key)
	codec.Number(c, &h.Fate)
	c.Require(h.Fate <= Discarded)
	codec.Number(c, &h.Version)
	codec.Number(c, &h.Ends)
	c.Numbers(&h.proposal, &h.write)
}

func (p *page) add(h change) {
	c := codec.Writer(p.changes)
	h.code(&c)
	p.changes = c.Written()
	p.bytes += h.size() + changeOverhead
}

func (p *page) encode() []byte {
	size := len(p.changes) + 24
	if p.values != nil {
		size += p.bytes
	}
	return codec.Append(make([]byte, 0, size), p.code)
}

func (p *page) decodeChanges() (all []change, err error) {
	err = codec.Decode(p.changes, func(c *codec.Coder) { codec.Rest(c, &all, (*change).code) })
	if err == nil && p.values != nil && len(p.values) != len(all) {
		err = codec.ErrUnreadable
	}
	return all, err
}

// visit shows the changes after a version, with their values if the page has those, and reports whether
// more are wanted.
func (p *page) visit(after Version, visit func(Entry) bool) (bool, error) {
	all, err := p.decodeChanges()
	for i := 0; err == nil && i < len(all); i++ {
		if p.values != nil {
			all[i].Value = p.values[i]
		}
		if all[i].Version > after && !visit(all[i].Entry) {
			return false, nil
		}
	}
	return err == nil, err
}

// fill gives the page its values, unless it has them.
func (p *page) fill(entryAt func(index uint64) ([]byte, error)) error {
	if p.values != nil {
		return nil
	}
	data, err := entryAt(p.index)
	if err != nil {
		return err
	}
	var a entryPayload
	all, err := p.decodeChanges()
	if err != nil || codec.Decode(data, a.code) != nil {
		return codec.ErrUnreadable
	}
	p.values = make([][]byte, len(all))
	for i, h := range all {
		if h.Fate != Stored {
			continue
		}
		w := a.writeAt(h.source)
		if w.Key != h.Key {
			return codec.ErrUnreadable
		}
		p.values[i] = w.Value
	}
	return nil
}

func (a *entryPayload) writeAt(s source) Write {
	if s.proposal >= uint64(len(a.proposals)) || s.write >= uint64(len(a.proposals[s.proposal].Writes)) {
		return Write{}
	}
	return a.proposals[s.proposal].Writes[s.write]
}

// pageRow is the key of the page that ends with a version.
func pageRow(prefix string, last Version) string { return prefix + changeRows + ordered(last) }

// scanPages visits the pages that have changes after a version.
func scanPages(rows store.Reader, prefix string, after Version, visit func(last Version, p *page) bool) error {
	log := prefix + changeRows
	return scanRows(rows, pageRow(prefix, after+1), log+prefixEnd, store.Ascending, (*page).code, func(key string, p page) bool {
		return visit(Version(numberAt(key[len(log):])), &p)
	})
}

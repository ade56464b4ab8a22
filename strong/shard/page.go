package shard

import (
	"github.com/kvnode/kvnode/strong/internal/codec"
	"github.com/kvnode/kvnode/strong/store"
)

// changeOverhead is the size charged for a change in addition to its key and value. It must be the
// same on all replicas.
const changeOverhead = 24

// page is the part of the change log that one Raft entry produced. While that entry is in the Raft
// log, the page omits the values and refers to them by their source. Whether a page has its values
// may differ between replicas. In snapshots it always has them.
type page struct {
	index uint64
	// bytes is the accounted size of the changes, including their values.
	bytes int
	// changes are encoded back to back, ordered by version and then by key.
	changes []byte
	// values is nil, or has one element for each change.
	values [][]byte
}

func (p *page) code(c *codec.Coder) {
	c.Numbers(&p.index)
	codec.Number(c, &p.bytes)
	codec.Bytes(c, &p.changes)
	codec.List(c, &p.values, func(v *[]byte, c *codec.Coder) { codec.Bytes(c, v) })
}

// change is an Entry without its value. If the key was stored, source locates the value.
type change struct {
	Entry
	source
}

// source locates a write within a Raft entry, by the index of the proposal and of the write within
// it.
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

// visit visits the changes after a version, with their values if the page has them, and reports
// whether to continue.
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

// fill loads the page's values from its Raft entry, unless it already has them.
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

// pageRow returns the key of the page whose last version is last.
func pageRow(prefix string, last Version) string { return prefix + changeRows + ordered(last) }

// scanPages visits the pages that have changes after a version.
func scanPages(rows store.Reader, prefix string, after Version, visit func(last Version, p *page) bool) error {
	log := prefix + changeRows
	return scanRows(rows, pageRow(prefix, after+1), log+prefixEnd, store.Ascending, (*page).code, func(key string, p page) bool {
		return visit(Version(numberAt(key[len(log):])), &p)
	})
}

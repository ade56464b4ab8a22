package feed

// The request for several large entries. The package comment has the rules.

import (
	"encoding/binary"

	"github.com/kvnode/kvnode/internal/base/format/varfield"
)

const (
	// MaxPartBytes is how much of one entry a response has, and so what a core keeps in memory for a slow device.
	MaxPartBytes = 512 << 10
	// MaxBatchEntries limits the entries of a request.
	MaxBatchEntries = 256
	// MaxBatchBytes is the size of a response from which a core adds no more to it.
	MaxBatchBytes = 4 << 20
)

// PartBytes returns how many bytes follow the head in a complete response.
func (h EntryHead) PartBytes() int { return min(h.Bytes-h.Offset, MaxPartBytes) }

// EncodeBatch encodes a request together with its More. All are for the same table, and have no Offset.
func (r EntryRequest) EncodeBatch() []byte {
	b := binary.AppendUvarint(varfield.AppendText([]byte{Version}, r.Table), r.TableID)
	return appendList(b, append([]EntryRequest{r}, r.More...), func(b []byte, one EntryRequest) []byte {
		b = appendFlags(varfield.AppendText(b, one.Key), one.ReadsPatches)
		b = binary.AppendUvarint(binary.AppendUvarint(b, uint64(one.Copy)), uint64(one.Pending))
		return varfield.AppendText(b, one.Context)
	})
}

// DecodeBatch is the inverse of EncodeBatch. Errors: ErrMalformed, ErrVersion.
func DecodeBatch(b []byte) (EntryRequest, error) {
	p := newParser(b, MaxRequestBytes, Version)
	table, id := p.Text(), p.Number()
	all := make([]EntryRequest, p.UpTo(MaxBatchEntries))
	for i := range all {
		r := EntryRequest{Table: table, TableID: id, Key: p.Text()}
		p.flags(&r.ReadsPatches)
		r.Copy, r.Pending = SourceID(p.Number()), SourceID(p.Number())
		r.Context = p.Text()
		all[i] = r
	}
	p.Need(len(all) > 0)
	if err := p.End(); err != nil {
		return EntryRequest{}, err
	}
	all[0].More = all[1:]
	return all[0], nil
}

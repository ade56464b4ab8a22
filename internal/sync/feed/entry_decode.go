package feed

import (
	"github.com/kvnode/kvnode/internal/base/format/varfield"
	"github.com/kvnode/kvnode/kv"
)

// DecodeEntry decodes what AppendEntry and AppendOverlaps have appended. A device stores its entries in
// that form, so it must remain readable. The result shares no memory with b. Error: ErrMalformed.
func DecodeEntry(b []byte) (kv.Entry, error) {
	p := &parser{Parser: varfield.NewParser(b, errTruncated), room: expansion * MaxFrameBytes}
	form := p.Byte()
	p.Need(form != endOfEntries)
	e := p.entry(form)
	return e, p.End()
}

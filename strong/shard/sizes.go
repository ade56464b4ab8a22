package shard

import (
	"github.com/kvnode/kvnode/strong/internal/codec"
)

// Size is the size of a table within a shard.
type Size struct {
	Keys int64
	// Bytes is the total length of the key names and values.
	Bytes int64
}

func (z *Size) code(c *codec.Coder) {
	codec.Number(c, &z.Keys)
	codec.Number(c, &z.Bytes)
}

func (z Size) plus(other Size) Size { return Size{z.Keys + other.Keys, z.Bytes + other.Bytes} }

func (e *Entry) signedSize(sign int64) Size {
	if e.Version == 0 || e.Fate != Stored {
		return Size{}
	}
	return Size{sign, sign * int64(len(e.Key.Name())+len(e.Value))}
}

// storedSize returns a table's stored totals, which include expired rows.
func (c contents) storedSize(t Table) (z Size, err error) {
	key := sizeRow(c.prefix, t)
	row, err := c.rows.Get(key)
	if err == nil && row != nil {
		err = decodeRow(key, row, z.code)
	}
	return z, err
}

func sizeRow(prefix string, t Table) string { return prefix + sizeRows + ordered(t) }

// count updates the table's size for the replacement of one entry by another.
func (s *state) count(before, after *Entry) {
	t := after.Key.Table()
	s.growth[t] = s.growth[t].plus(before.signedSize(-1)).plus(after.signedSize(1))
}

// saveSizes writes the changed totals. An empty table has no row.
func (s *state) saveSizes() {
	for t, growth := range s.growth {
		if growth == (Size{}) {
			continue
		}
		z, err := s.contents(s.disk).storedSize(t)
		s.disk.Fail(err)
		var row []byte
		if z = z.plus(growth); z.Keys != 0 {
			row = codec.Encode(z.code)
		}
		s.disk.Set(sizeRow(s.prefix, t), row)
	}
	clear(s.growth)
}

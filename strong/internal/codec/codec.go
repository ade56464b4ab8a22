// Package codec turns the records of consistent tables into bytes and back. A record lists its fields
// once, in a function that serves both directions. Fields have no tags and none is optional: bytes
// that are missing or left over are an error, so no reader passes over what it does not know.
package codec

import (
	"encoding/binary"
	"errors"
)

// ErrUnreadable is about bytes that are damaged, or of a later release.
var ErrUnreadable = errors.New("damaged, or written by a later release")

// Coder writes or reads fields. The zero value writes. After a failure it reads zeros.
type Coder struct {
	buf           []byte
	reads, failed bool
}

// Encode returns the bytes of the fields.
func Encode(fields func(*Coder)) []byte { return Append(make([]byte, 0, 48), fields) }

// Append adds the bytes of the fields to buf.
func Append(buf []byte, fields func(*Coder)) []byte {
	c := Coder{buf: buf}
	fields(&c)
	return c.buf
}

// Decode fills the fields from all of data. Slices of bytes among them point into data.
func Decode(data []byte, fields func(*Coder)) error {
	c := Reader(data)
	fields(&c)
	return c.End()
}

// Writer is Append for code that runs so often that it should not allocate a coder.
func Writer(buf []byte) Coder { return Coder{buf: buf} }

// Written returns the bytes of a Writer.
func (c *Coder) Written() []byte { return c.buf }

// Reader is to Decode what Writer is to Append.
func Reader(data []byte) Coder { return Coder{buf: data, reads: true} }

// End says whether a Reader has read all its bytes, and no more.
func (c *Coder) End() error {
	if c.failed || len(c.buf) > 0 {
		return ErrUnreadable
	}
	return nil
}

// Reads reports the direction.
func (c *Coder) Reads() bool { return c.reads }

// Require refuses what is being read unless it is ok.
func (c *Coder) Require(ok bool) {
	if c.reads && !ok {
		c.failed, c.buf = true, nil
	}
}

// Format writes the version of a format, and refuses to read any other.
func (c *Coder) Format(version uint8) {
	found := version
	Number(c, &found)
	c.Require(found == version)
}

// Number codes an integer. Small ones take one byte, negative ones ten.
func Number[T ~uint8 | ~int32 | ~int | ~int64 | ~uint64](c *Coder, v *T) {
	if !c.reads {
		c.buf = binary.AppendUvarint(c.buf, uint64(*v))
		return
	}
	n, size := binary.Uvarint(c.buf)
	*v, c.buf = T(n), c.buf[max(size, 0):]
	c.Require(size > 0 && uint64(*v) == n)
}

// Numbers codes several integers.
func (c *Coder) Numbers(all ...*uint64) {
	for _, v := range all {
		Number(c, v)
	}
}

// Bool codes a truth.
func (c *Coder) Bool(v *bool) {
	var n uint8
	if *v {
		n = 1
	}
	Number(c, &n)
	if c.reads {
		*v = n == 1
		c.Require(n <= 1)
	}
}

// Flags codes several truths as the bits of a number. While only the first is true, the bytes are those of Bool.
func (c *Coder) Flags(all ...*bool) {
	var bits uint64
	for i, v := range all {
		if *v {
			bits |= 1 << i
		}
	}
	Number(c, &bits)
	c.Require(bits>>len(all) == 0)
	for i := 0; c.reads && i < len(all); i++ {
		*all[i] = bits>>i&1 == 1
	}
}

// Bytes codes bytes or a string. No bytes are read as nil.
func Bytes[T ~string | ~[]byte](c *Coder, v *T) {
	switch n := c.length(len(*v)); {
	case !c.reads:
		c.buf = append(c.buf, *v...)
	case n > 0:
		*v, c.buf = T(c.buf[:n:n]), c.buf[n:]
	}
}

// List codes a slice with its length.
func List[T any](c *Coder, list *[]T, fields func(*T, *Coder)) {
	n := c.length(len(*list))
	if c.reads && n > 0 {
		*list = make([]T, 0, min(n, 64)) // a damaged length must not take the memory
	}
	for i := 0; i < n && !c.failed; i++ {
		if c.reads {
			*list = append(*list, *new(T))
		}
		fields(&(*list)[i], c)
	}
}

// NumberList codes a slice of integers.
func (c *Coder) NumberList(list *[]uint64) {
	List(c, list, func(v *uint64, c *Coder) { Number(c, v) })
}

// Rest codes a slice that ends with the bytes, so that encoded elements can be appended to them.
func Rest[T any](c *Coder, list *[]T, fields func(*T, *Coder)) {
	if c.reads {
		*list = (*list)[:0]
	}
	for i := 0; i < len(*list) || c.reads && len(c.buf) > 0; i++ {
		if c.reads {
			*list = append(*list, *new(T))
		}
		fields(&(*list)[i], c)
	}
}

// Ensure returns what a pointer points to, after making it for a reader to fill if there is nothing.
func Ensure[T any](p **T) *T {
	if *p == nil {
		*p = new(T)
	}
	return *p
}

func (c *Coder) length(n int) int {
	Number(c, &n)
	if c.Require(n >= 0 && n <= len(c.buf)); c.failed {
		return 0
	}
	return n
}

// Package codec is the binary encoding of the messages, log entries and rows of strong tables.
//
// A record lists its fields once, in a function that both encodes and decodes. Fields have no tags
// and none is optional. Missing or leftover bytes are an error, so a reader can never skip
// something that it does not understand, which in a Raft log would make replicas diverge.
package codec

import (
	"encoding/binary"
	"errors"
)

// ErrUnreadable means that data is corrupt or was written by a later release.
var ErrUnreadable = errors.New("damaged, or written by a later release")

// Coder encodes or decodes fields. The zero value encodes. After a decoding error it yields zeros.
type Coder struct {
	buf           []byte
	reads, failed bool
}

// Encode returns the encoding of the fields.
func Encode(fields func(*Coder)) []byte { return Append(make([]byte, 0, 48), fields) }

// Append appends the encoding of the fields to buf.
func Append(buf []byte, fields func(*Coder)) []byte {
	c := Coder{buf: buf}
	fields(&c)
	return c.buf
}

// Decode decodes all of data into the fields. Decoded byte slices alias data.
func Decode(data []byte, fields func(*Coder)) error {
	c := Reader(data)
	fields(&c)
	return c.End()
}

// Writer returns a coder that appends to buf. Unlike Append, it lets hot paths keep the coder on
// the stack.
func Writer(buf []byte) Coder { return Coder{buf: buf} }

// Written returns what a Writer has encoded.
func (c *Coder) Written() []byte { return c.buf }

// Reader returns a coder that decodes data. Like Writer, it is for hot paths.
func Reader(data []byte) Coder { return Coder{buf: data, reads: true} }

// End returns an error unless a Reader has decoded exactly its input.
func (c *Coder) End() error {
	if c.failed || len(c.buf) > 0 {
		return ErrUnreadable
	}
	return nil
}

// Reads reports whether the coder is decoding.
func (c *Coder) Reads() bool { return c.reads }

// Require makes decoding fail unless ok is true. It has no effect on encoding.
func (c *Coder) Require(ok bool) {
	if c.reads && !ok {
		c.failed, c.buf = true, nil
	}
}

// Format encodes a format version. Decoding fails on any other version.
func (c *Coder) Format(version uint8) {
	found := version
	Number(c, &found)
	c.Require(found == version)
}

// Number codes an integer as a varint. Small numbers take one byte, and negative ones ten.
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

// Bool codes a boolean.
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

// Flags codes several booleans as the bits of a number. As long as all but the first are false, the
// encoding equals that of Bool.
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

// Bytes codes a byte slice or a string. An empty slice is decoded as nil.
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
		*list = make([]T, 0, min(n, 64)) // a corrupt length must not exhaust memory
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

// Rest codes a slice that extends to the end of the data. It has no length prefix, so encoded
// elements can be appended later.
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

// Ensure returns *p, after allocating it if it is nil, so that a decoder can fill it in.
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

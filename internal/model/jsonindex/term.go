// Package jsonindex finds the value of a field in a JSON document, and encodes it as a term: a
// string whose byte order is the order of the values. Index rows are named after terms.
//
// Whichever node handles a write computes the index rows to remove from the old value. Nodes of all
// releases must therefore compute exactly the same terms, or rows would be left behind. That is why
// this package uses jsonscan instead of encoding/json, whose behaviour may change with Go, and
// why the golden file in testdata must never change.
//
// A term is a tag byte, followed for numbers and strings by:
//
//	string   its text
//	number   for 0.DIGITS × 10^E: E + 2^63 in 8 bytes, big-endian, and then DIGITS as a text.
//	         DIGITS neither starts nor ends with 0. For a negative number all these bits are
//	         inverted. Zero has only its tag.
//	text     up to 256 bytes, with 00 written as 00 FF, and then 00 01. A longer text has its first
//	         256 bytes written in the same way, then 00 02, and then its SHA-256.
//
// Invariant: no term is a prefix of another, so anything may be appended to one.
package jsonindex

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"slices"
	"strconv"
)

// Term is an encoded null, boolean, number or string.
type Term string

// The tags, in the order of their values. They are stored on disk.
const (
	tagNull = iota + 1
	tagFalse
	tagTrue
	tagNegative
	tagZero
	tagPositive
	tagString
)

// Null is the term of null.
const Null = Term(rune(tagNull))

const (
	// maxTextBytes is how much of a string, or how many digits of a number, a term keeps in order.
	maxTextBytes = 256
	// maxExponentDigits bounds the exponent of a number that has a term.
	maxExponentDigits = 18
	// The sizes of a number's exponent, and of the hash of a long text.
	exponentBytes, hashBytes = 8, sha256.Size
)

// Next returns the smallest string that is greater than every string that starts with the term.
func (t Term) Next() string {
	b := []byte(t)
	for b[len(b)-1] == 0xff { // the tag is not
		b = b[:len(b)-1]
	}
	b[len(b)-1]++
	return string(b)
}

// termOf encodes one valid JSON value. It returns false for an object or an array, and for a number
// whose exponent is too long.
func termOf(value []byte) (Term, bool) {
	switch value[0] {
	case '{', '[':
		return "", false
	case 'n':
		return Null, true
	case 'f':
		return Term(rune(tagFalse)), true
	case 't':
		return Term(rune(tagTrue)), true
	case '"':
		return Term(appendText([]byte{tagString}, unquote(value))), true
	}
	return numberTerm(value)
}

func numberTerm(number []byte) (Term, bool) {
	number, isNegative := bytes.CutPrefix(number, []byte("-"))
	var exponent []byte
	if i := bytes.IndexAny(number, "eE"); i >= 0 {
		number, exponent = number[:i], number[i+1:]
	}
	whole, fraction, _ := bytes.Cut(number, []byte("."))
	digits := bytes.TrimLeft(slices.Concat(whole, fraction), "0")
	if len(digits) == 0 {
		return Term(rune(tagZero)), true
	}
	if len(bytes.TrimLeft(exponent, "+-0")) > maxExponentDigits {
		return "", false
	}
	e, _ := strconv.ParseInt(string(exponent), 10, 64) // 0 if there is none
	e += int64(len(digits) - len(fraction))
	term := binary.BigEndian.AppendUint64([]byte{tagPositive}, uint64(e)+1<<63)
	term = appendText(term, bytes.TrimRight(digits, "0"))
	if isNegative {
		for i := range term {
			term[i] = ^term[i]
		}
		term[0] = tagNegative
	}
	return Term(term), true
}

func appendText(term, text []byte) []byte {
	for _, c := range text[:min(len(text), maxTextBytes)] {
		if term = append(term, c); c == 0 {
			term = append(term, 0xff)
		}
	}
	if len(text) <= maxTextBytes {
		return append(term, 0, 1)
	}
	hash := sha256.Sum256(text)
	return append(append(term, 0, 2), hash[:]...)
}

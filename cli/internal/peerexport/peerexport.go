// Package peerexport reads the JSON exports of MongoDB, CouchDB and Firebase's Realtime Database as keys and JSON values.
//
// A [Reader] holds one document at a time. It counts whatever it converts or leaves out, and [Reader.Notes] says so, because
// an import must not change the meaning of data in silence. Numbers keep their digits, and objects their order.
package peerexport

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"strings"
	"unicode/utf8"

	"github.com/kvnode/kvnode/internal/base/format/input"
	"github.com/kvnode/kvnode/internal/base/format/jsonscan"
	"github.com/kvnode/kvnode/internal/base/format/jsonstream"
	"github.com/kvnode/kvnode/internal/base/format/strictjson"
)

// The formats, by their names on the command line.
const (
	MongoDB  = "mongodb"
	CouchDB  = "couchdb"
	Firebase = "firebase"
)

// Document is a key and its value, which is compact JSON.
type Document struct {
	Key   string
	Value []byte
	Line  int
}

// Reader reads one file.
type Reader struct {
	Format string
	// KeyDepth is how many levels of Firebase's tree make up a key.
	KeyDepth int
	// MaxBytes limits the JSON of one document.
	MaxBytes int

	// notes is in the order of their first occurrence. Their texts are constants, so there are few.
	notes []note
}

// note counts one kind of change.
type note struct {
	text, firstKey string
	count          int
}

// Documents yields the documents of a file in any encoding that package input reads, and stops after an error.
func (r *Reader) Documents(file io.Reader) iter.Seq2[Document, error] {
	return func(yield func(Document, error) bool) {
		text := bufio.NewReaderSize(input.NewReader(file), HeadBytes)
		head, err := text.Peek(HeadBytes) // the next read repeats any error
		if err := r.checkHead(head, errors.Is(err, io.EOF)); err != nil {
			yield(Document{}, err)
			return
		}
		nodes, convert := r.open(text, head)
		for n, err := range nodes {
			if err != nil {
				yield(Document{}, err)
				return
			}
			var compact bytes.Buffer
			_ = json.Compact(&compact, n.Raw) // it has been validated
			n.Raw = compact.Bytes()
			d, err := convert(n)
			if err != nil {
				yield(Document{}, &input.Error{Line: n.Line, Err: err})
				return
			}
			d.Line = n.Line
			if d.Value != nil && !yield(d, nil) {
				return
			}
		}
	}
}

func (r *Reader) checkHead(head []byte, isWhole bool) error {
	switch {
	case r.Format == MongoDB:
		return CheckResponse(head) // the export of an empty collection is an empty file
	case isWhole && len(bytes.TrimSpace(head)) == 0:
		return errors.New("the file is empty, which means that the export has failed: export again")
	case r.Format == Firebase:
		return r.checkFirebaseHead(head)
	default:
		return nil // CouchDB may report an error after some rows too, so couchDBPage looks for it
	}
}

// converter returns a document without a value for a node that stores nothing.
type converter func(jsonstream.Node) (Document, error)

func (r *Reader) open(text io.Reader, head []byte) (iter.Seq2[jsonstream.Node, error], converter) {
	switch {
	case r.Format == Firebase:
		return jsonstream.Walk(text, r.MaxBytes, func(path []string) bool { return len(path) < r.KeyDepth }), r.fromFirebase
	case r.Format == MongoDB:
		return r.list(text), r.fromMongoDB
	case couchDBResponse.Match(head):
		response := &couchDBPage{reader: r}
		return response.nodes(text), response.convert
	}
	return r.list(text), r.fromCouchDB
}

// list reads values that follow each other, or are in arrays.
func (r *Reader) list(text io.Reader) iter.Seq2[jsonstream.Node, error] {
	return func(yield func(jsonstream.Node, error) bool) {
		for v, err := range jsonstream.Values(text, "", r.MaxBytes) {
			if !yield(jsonstream.Node{Value: v}, err) {
				return
			}
		}
	}
}

// Notes describes what has been converted or left out so far.
func (r *Reader) Notes() []string {
	var lines []string
	for _, n := range r.notes {
		line := fmt.Sprintf("%s: %d", n.text, n.count)
		if n.firstKey != "" {
			line += fmt.Sprintf(", first at the key %.80q", n.firstKey)
		}
		lines = append(lines, line)
	}
	return lines
}

func (r *Reader) note(text, key string) { r.noteMany(text, key, 1) }

func (r *Reader) noteMany(text, key string, count int) {
	for i := range r.notes {
		if r.notes[i].text == text {
			r.notes[i].count += count
			return
		}
	}
	r.notes = append(r.notes, note{text: text, firstKey: key, count: count})
}

// memberOf returns nil unless a compact value is an object with that member.
func memberOf(value []byte, name string) []byte {
	if !isObject(value) {
		return nil
	}
	for n, member := range strictjson.Members(value) {
		if string(n) == name {
			return member
		}
	}
	return nil
}

func isObject(value []byte) bool { return len(value) > 0 && value[0] == '{' }

// keyOf returns the text of an ID that is a string.
func keyOf(id []byte) (string, error) {
	key, ok := stringOf(id)
	if !ok {
		return "", errors.New("the _id is not valid Unicode, or contains the replacement character U+FFFD: give the document another")
	}
	return key, nil
}

// stringOf reports whether a value is a string that is valid Unicode.
func stringOf(value []byte) (text string, ok bool) {
	if len(value) == 0 || value[0] != '"' {
		return "", false
	}
	err := json.Unmarshal(value, &text)
	return text, err == nil && !strings.ContainsRune(text, utf8.RuneError) // package json substitutes it for a lone surrogate
}

// rawMembers yields the name of each member of a compact object as it is written, with its quotes, and the value.
func rawMembers(object []byte) iter.Seq2[[]byte, []byte] {
	return func(yield func(name, value []byte) bool) { jsonscan.EachChild(object, yield) }
}

// appendMember adds a member to an object that is still open.
func appendMember(object, quotedName []byte) []byte {
	if object[len(object)-1] != '{' {
		object = append(object, ',')
	}
	return append(append(object, quotedName...), ':')
}

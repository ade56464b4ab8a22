package data

// The exports of other databases; see package peerexport.

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"iter"
	"regexp"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/peerexport"
	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/base/format/input"
)

const keyDepthName = "key-depth"

func keyDepthFlag() cli.Flag {
	return &cli.IntFlag{Name: keyDepthName, Value: 2, Usage: "with --format firebase: `N` levels of the tree make up a key, as two do in recipes/r1"}
}

func isPeerFormat(format string) bool {
	return format == peerexport.MongoDB || format == peerexport.CouchDB || format == peerexport.Firebase
}

func (l *layout) setPeer(c *cli.Context) error {
	const maxKeyDepth = 32 // as deep as Firebase's tree can be
	switch depth := c.Int(keyDepthName); {
	case l.format != peerexport.Firebase && c.IsSet(keyDepthName):
		return shell.Usagef("--%s only applies to --format firebase: add that, or omit the flag", keyDepthName)
	case depth < 1 || depth > maxKeyDepth:
		return shell.Usagef("--%s must be from 1 to %d", keyDepthName, maxKeyDepth)
	case !isPeerFormat(l.format):
		return nil
	}
	l.peer = &peerexport.Reader{Format: l.format, KeyDepth: c.Int(keyDepthName), MaxBytes: maxEntryBytes}
	why := fmt.Sprintf("does not apply to --format %s, which stores each whole document under its ID: omit the flag", l.format)
	return refuseFlags(c, why, "records", "key-column", "value-column", "ttl-column", "expires-column", "skip-column",
		"column-type", "decimal-mark", "date-order", "time-zone")
}

func (l *layout) peerEntries(file io.Reader) iter.Seq2[importEntry, error] {
	return func(yield func(importEntry, error) bool) {
		for d, err := range l.peer.Documents(file) {
			if !yield(importEntry{Key: d.Key, Value: d.Value, line: d.Line, size: len(d.Key) + len(d.Value)}, err) {
				return
			}
		}
	}
}

// printPeerNotes says what an import has converted or left out.
func (l *layout) printPeerNotes() {
	if l.peer == nil {
		return
	}
	for _, note := range l.peer.Notes() {
		l.notef("%s", note)
	}
}

// startOf returns the first bytes of a file as UTF-8, without consuming them.
func startOf(file *bufio.Reader) []byte {
	head, _ := file.Peek(peerexport.HeadBytes) // the next read repeats any error
	text, _ := io.ReadAll(input.NewReader(bytes.NewReader(head)))
	return text
}

// withPeerAdvice is for a file that seems to have a peer's format, and is read as other JSON. If its first entry fails, the usual
// advice about columns would mislead.
func (l *layout) withPeerAdvice(entries iter.Seq2[importEntry, error], format string) iter.Seq2[importEntry, error] {
	return func(yield func(importEntry, error) bool) {
		isFirst := true
		for item, err := range entries {
			inFile, isOfFile := errors.AsType[*input.Error](err)
			if isFirst && isOfFile {
				err = &input.Error{Line: inFile.Line, Err: fmt.Errorf("the file looks like an export of another database: "+
					"import it with --format %s, and without flags for columns. If it is not one: %w", format, inFile.Err)}
			}
			isFirst = false
			if !yield(item, err) {
				return
			}
		}
	}
}

var extendedJSONStart = regexp.MustCompile(`^\{\s*"\$`)

// isExtendedJSON reports whether a value is one of MongoDB's types, such as {"$oid":"..."}. As a key, its text would differ
// between the dialects of the export.
func isExtendedJSON(value []byte) bool { return extendedJSONStart.Match(value) }

func extendedJSONKey(field string, value []byte) error {
	return fmt.Errorf("%s is %s, as in an export of MongoDB: import the file with only --format mongodb", shell.Quoted(field), shell.Truncate(string(value)))
}

package peerexport

import (
	"errors"
	"fmt"
	"io"
	"iter"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/kvnode/kvnode/internal/base/format/jsonstream"
)

const (
	notedRevision  = "documents whose _rev was left out, since kvnode has versions of its own"
	notedDesign    = "skipped design documents"
	notedDeleted   = "skipped rows of deleted or missing documents"
	notedStub      = "documents whose attachments are not in the file (export with attachments=true, or upload them to a content table)"
	notedInline    = "documents whose attachments stay in _attachments as base64"
	notedConflicts = "documents with conflicts, of which the file has only the winning revision"
	notedPartial   = "rows of total_rows that the file lacks (export without limit, skip or a range to get all)"
)

var (
	errNoDocs   = errors.New("this row has only a revision, and not its document: export again with _all_docs?include_docs=true")
	errDocInRow = errors.New(`this is a row of CouchDB, whose document is in "doc": import it with --format couchdb, or leave that out with --skip-column doc`)

	couchDBResponse = regexp.MustCompile(`^\s*\{\s*"(total_rows|offset|update_seq|rows|docs|bookmark|execution_stats|new_edits|warning|error)"\s*:`)
	// revisionValue matches the value of a row of _all_docs.
	revisionValue = regexp.MustCompile(`^\{\s*("deleted"\s*:\s*true\s*,\s*)?"rev"\s*:\s*"\d+-\w+"\s*(,\s*"deleted"\s*:\s*true\s*)?\}$`)
)

// CheckEntry returns an error if an entry is a row of CouchDB, whose value is not its document. value and doc are the field
// that would be stored and the ignored field "doc", or nil.
func CheckEntry(value, doc []byte) error {
	if isCouchDBDocument(doc) {
		return errDocInRow
	}
	return CheckRecord(value, doc)
}

// CheckRecord returns an error if a record is a row of CouchDB that lacks its document. value and doc are the fields of those
// names, or nil.
func CheckRecord(value, doc []byte) error {
	if revisionValue.Match(value) && !isCouchDBDocument(doc) {
		return errNoDocs
	}
	return nil
}

func isCouchDBDocument(value []byte) bool {
	return memberOf(value, "_id") != nil && memberOf(value, "_rev") != nil
}

// couchDBPage is a response of _all_docs or _find, or the body of a request for _bulk_docs.
type couchDBPage struct {
	reader *Reader
	// totalRows is the size of the database, or 0 if the response does not give it.
	totalRows, numRows int
}

func isCouchDBList(name string) bool { return name == "rows" || name == "docs" }

func (p *couchDBPage) nodes(text io.Reader) iter.Seq2[jsonstream.Node, error] {
	enters := func(path []string) bool { return len(path) == 0 || len(path) == 1 && isCouchDBList(path[0]) }
	return func(yield func(jsonstream.Node, error) bool) {
		for n, err := range jsonstream.Walk(text, p.reader.MaxBytes, enters) {
			if !yield(n, err) || err != nil {
				return
			}
		}
		if p.totalRows > p.numRows {
			p.reader.noteMany(notedPartial, "", p.totalRows-p.numRows)
		}
	}
}

func (p *couchDBPage) convert(n jsonstream.Node) (Document, error) {
	if len(n.Path) == 2 {
		p.numRows++
		return p.reader.fromCouchDB(n)
	}
	switch name := strings.Join(n.Path, ""); {
	case name == "total_rows":
		p.totalRows, _ = strconv.Atoi(string(n.Raw)) // it may be null
	case name == "error":
		return Document{}, fmt.Errorf("the file has CouchDB's error %.80s instead of documents: export again", n.Raw)
	case !slices.Contains([]string{"offset", "update_seq", "bookmark", "warning", "execution_stats", "new_edits"}, name):
		return Document{}, fmt.Errorf("a response of CouchDB has no field %.80q like this: export with _all_docs?include_docs=true", name)
	}
	return Document{}, nil
}

// fromCouchDB takes a row or a document.
func (r *Reader) fromCouchDB(n jsonstream.Node) (Document, error) {
	doc := n.Raw
	if isRow := memberOf(doc, "_id") == nil && memberOf(doc, "key") != nil; isRow {
		var err error
		if doc, err = r.documentOfRow(n.Raw); doc == nil {
			return Document{}, err
		}
	}
	id := memberOf(doc, "_id")
	if id == nil {
		return Document{}, errors.New("this is neither a row nor a document with an _id: export with _all_docs?include_docs=true")
	}
	if id[0] != '"' {
		return Document{}, fmt.Errorf("the _id %.80s is not a string, so this is not from CouchDB: try --format mongodb", id)
	}
	key, err := keyOf(id)
	switch {
	case err != nil:
		return Document{}, err
	case strings.HasPrefix(key, "_design/"):
		r.note(notedDesign, key)
		return Document{}, nil
	case string(memberOf(doc, "_deleted")) == "true":
		r.note(notedDeleted, key)
		return Document{}, nil
	}
	return Document{Key: key, Value: r.withoutRevision(key, doc)}, nil
}

// documentOfRow returns nil, and no error, for the row of a document that does not exist.
func (r *Reader) documentOfRow(row []byte) ([]byte, error) {
	doc, value, failure := memberOf(row, "doc"), memberOf(row, "value"), memberOf(row, "error")
	exists := memberOf(value, "rev") != nil && string(memberOf(value, "deleted")) != "true"
	switch isNull := string(doc) == "null"; {
	case failure != nil && string(failure) != `"not_found"`:
		return nil, fmt.Errorf("this row has the error %.80s instead of its document: export again", failure)
	case failure != nil, isNull && !exists:
		key, _ := stringOf(memberOf(row, "key"))
		r.note(notedDeleted, key)
		return nil, nil
	case doc == nil, isNull:
		return nil, errNoDocs
	}
	return doc, nil
}

func (r *Reader) withoutRevision(key string, doc []byte) []byte {
	out := append(make([]byte, 0, len(doc)), '{')
	for name, value := range rawMembers(doc) {
		switch string(name) {
		case `"_rev"`:
			r.note(notedRevision, key)
			continue
		case `"_conflicts"`:
			r.note(notedConflicts, key)
		case `"_attachments"`:
			r.noteAttachments(key, value)
		}
		out = append(appendMember(out, name), value...)
	}
	return append(out, '}')
}

func (r *Reader) noteAttachments(key string, attachments []byte) {
	if !isObject(attachments) || string(attachments) == "{}" {
		return
	}
	for _, a := range rawMembers(attachments) {
		if memberOf(a, "data") == nil {
			r.note(notedStub, key)
			return
		}
	}
	r.note(notedInline, key)
}

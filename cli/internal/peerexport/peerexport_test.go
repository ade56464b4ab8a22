package peerexport_test

import (
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/cli/internal/peerexport"
)

// read returns each document as its key, a space and its value, and then the notes.
func read(format, file string) (documents []string, notes string, _ error) {
	r := &peerexport.Reader{Format: format, KeyDepth: 2, MaxBytes: 1 << 16}
	for d, err := range r.Documents(iotest.HalfReader(strings.NewReader(file))) {
		if err != nil {
			return documents, "", err
		}
		documents = append(documents, d.Key+" "+string(d.Value))
	}
	return documents, strings.Join(r.Notes(), "\n"), nil
}

func TestEveryDialectOfMongoDBGivesTheSameDocument(t *testing.T) {
	t.Parallel()
	const id = `"_id": {"$oid": "64b0c0ffee00000000000001"}`
	for _, file := range []string{
		`{` + id + `, "at": [{"$date": "2019-08-05T16:18:29.5Z"}], "n": 7, "price": {"$numberDecimal": "19.90"}}` + "\n",
		`[{` + id + `, "at": [{"$date": {"$numberLong": "1565021909500"}}], "n": {"$numberInt": "7"}, "price": {"$numberDecimal": "19.90"}}]`,
		"\ufeff{" + id + `, "at": [{"$date": "2019-08-05T18:18:29.500+0200"}], "n": {"$numberLong": "7"}, "price": 19.90}` + "\r\n",
		`{` + id + `, "at": [{"$date": 1565021909500}], "n": 7, "price": {"$numberDouble": "19.90"}}`,
	} {
		documents, notes, err := read(peerexport.MongoDB, file)
		require.NoError(t, err, file)
		require.Equal(t, []string{`64b0c0ffee00000000000001 {"_id":"64b0c0ffee00000000000001","at":["2019-08-05T16:18:29.500Z"],"n":7,"price":19.90}`}, documents)
		require.Regexp(t, `^ObjectIds that became strings: 1, first at the key "64b0.*\ndates that .*: 1, .*\ntyped numbers`, notes)
		require.Equal(t, peerexport.MongoDB, peerexport.Recognize([]byte(file)))
	}
}

func TestValuesThatJSONCannotExpressStayAsTheyAre(t *testing.T) {
	t.Parallel()
	for _, value := range []string{
		`{"$numberDouble":"NaN"}`, `{"$binary":{"base64":"AQ==","subType":"00"}}`, `{"$date":{"$numberLong":"9000000000000000"}}`,
		`{"$date":"2019-08-05T16:18:29.5001Z"}`, `{"$oid":"a","more":1}`, `{"$numberInt":"1,2"}`, `{"$timestamp":{"t":1,"i":2}}`,
	} {
		document := `{"_id":7,"a\"\\":` + value + `,"text":"{\"$oid\":\"a\"}","empty":{}}`
		documents, notes, err := read(peerexport.MongoDB, document)
		require.NoError(t, err)
		require.Equal(t, []string{"7 " + document}, documents)
		require.Equal(t, `values of types that JSON lacks, which stay Extended JSON: 1, first at the key "7"`, notes)
	}
}

func TestMongoDBKeysAndReferences(t *testing.T) {
	t.Parallel()
	documents, notes, err := read(peerexport.MongoDB, `{"_id":{"year":{"$numberInt":"2030"}},"of":{"$ref":"u","$id":{"$oid":"a1"}}}
		{"_id":{"$numberLong":"9007199254740993"}} {"_id":"Zo\u00eb"}`)
	require.NoError(t, err)
	require.Equal(t, []string{
		`{"year":2030} {"_id":{"year":2030},"of":{"$ref":"u","$id":"a1"}}`, `9007199254740993 {"_id":9007199254740993}`, `Zoë {"_id":"Zo\u00eb"}`,
	}, documents)
	require.Contains(t, notes, `more digits than JavaScript keeps: 1, first at the key "9007199254740993"`)
}

func TestCouchDBGivesItsDocumentsInAnyWrapping(t *testing.T) {
	t.Parallel()
	const doc = `{"_id":"a", "_rev":"1-x", "n":1.50}`
	const row = `{"id":"a","key":"a","value":{"rev":"1-x"},"doc":` + doc + `}`
	for _, file := range []string{
		`{"total_rows":1,"offset":0,"rows":[` + "\r\n" + row + "\r\n]}\n", `{"offset":null,"rows":[` + row + `],"total_rows":1}`,
		`{"docs":[` + doc + `],"bookmark":"b"}`, "[" + row + "]", row, "[" + doc + "]\n[]\n",
	} {
		documents, notes, err := read(peerexport.CouchDB, file)
		require.NoError(t, err, file)
		require.Equal(t, []string{`a {"_id":"a","n":1.50}`}, documents)
		require.Regexp(t, `^documents whose _rev was left out.*: 1, first at the key "a"$`, notes)
		require.Equal(t, peerexport.CouchDB, peerexport.Recognize([]byte(file)))
	}
}

func TestCouchDBNamesAllThatIsMissing(t *testing.T) {
	t.Parallel()
	documents, notes, err := read(peerexport.CouchDB, `{"total_rows":10,"rows":[
		{"key":"_design/v","doc":{"_id":"_design/v"}}, {"key":"gone","value":{"deleted":true},"doc":null}, {"key":"never","error":"not_found"},
		{"key":"a","doc":{"_id":"a","_conflicts":["2-y"],"_attachments":{"f":{"stub":true}}}},
		{"key":"b","doc":{"_id":"b","_attachments":{"f":{"data":"AQ=="}}}}]}`)
	require.NoError(t, err)
	require.Equal(t, []string{
		`a {"_id":"a","_conflicts":["2-y"],"_attachments":{"f":{"stub":true}}}`, `b {"_id":"b","_attachments":{"f":{"data":"AQ=="}}}`,
	}, documents)
	require.Regexp(t, `design documents: 1.*\n.*deleted or missing documents: 2.*"gone"\n.*conflicts.*\n.*not in the file.*"a"\n.*base64.*"b"\n.*file lacks.*: 5$`, notes)
}

func TestFirebaseGivesAKeyForEachChildOfACollection(t *testing.T) {
	t.Parallel()
	documents, notes, err := read(peerexport.Firebase, `{"recipes": {"r1": {"name": "a"}, "r2": {"steps": ["x", {"n": 1.0}]}},
		"days": [null, {"open": true}], "empty": {}, "title": "007", "version": 12345678901234567890, "counts": {"r1": 3, "r2": null}}`)
	require.NoError(t, err)
	require.Equal(t, []string{
		`recipes/r1 {"name":"a"}`, `recipes/r2 {"steps":["x",{"n":1.0}]}`, `days/1 {"open":true}`, `title "007"`, `version 12345678901234567890`, `counts/r1 3`,
	}, documents)
	require.Regexp(t, `^values that are not objects.*--key-depth\): 3, first at the key "title"\nskipped null values.*: 1, first at the key "counts/r2"$`, notes)
}

func TestWrongFilesAreRefusedWithTheirLine(t *testing.T) {
	t.Parallel()
	for _, c := range [][3]string{
		{peerexport.MongoDB, `{"_id":1}` + "\n" + `{"name":"a"}`, "line 2: this is not a document with an _id"},
		{peerexport.MongoDB, `{"_id":ObjectId("a")}`, "line 1: invalid character 'O'"},
		{peerexport.MongoDB, `{"_id":` + strings.Repeat("[", 300) + `{"$oid":"a"}` + strings.Repeat("]", 300) + `}`, "nests more than"},
		{peerexport.CouchDB, `{"total_rows":1,"rows":[` + "\n" + `{"id":"a","key":"a","value":{"rev":"1-x"}}]}`, "line 2: this row has only a revision"},
		{peerexport.CouchDB, `{"error":"unauthorized","reason":"no"}`, `error "unauthorized" instead of documents`},
		{peerexport.CouchDB, `{"rows":[],"other":[{"_id":"a"}]}`, `no field "other"`},
		{peerexport.CouchDB, `{"rows":[{"_id":"a"},` + "\n", "truncated"},
		{peerexport.CouchDB, `{"rows":[{"_id":"a"}`, "truncated"},
		{peerexport.CouchDB, `{"rows":[{"_id":"a"}` + "\n" + `{"_id":"b"}]}`, "line 2: a comma is missing"},
		{peerexport.CouchDB, `{"rows":[{"_id":"a"},]}`, "remove this comma"},
		{peerexport.CouchDB, `{"rows":[{"_id":"\ud800"}]}`, "not valid Unicode"},
		{peerexport.CouchDB, `{"rows":[7]}`, "neither a row nor a document"},
		{peerexport.Firebase, `{"a":{"b":{}` + "\n" + `"c":{}}}`, "line 2: a comma is missing"},
		{peerexport.Firebase, `{"a":{"b":{}}]`, "line 1: "},
		{peerexport.Firebase, `{"a":}`, "line 1: "},
		{peerexport.Firebase, `{"a":`, "truncated"},
		{peerexport.Firebase, `{"a":"\ud800"}`, "not valid Unicode"},
		{peerexport.Firebase, `{"a/b":{"c":{}}}`, "contains '/'"},
		{peerexport.Firebase, `7`, "a single value"},
		{peerexport.Firebase, `{"a":{"b":"` + strings.Repeat("x", 1<<18) + `"}}`, "too long"},
	} {
		_, _, err := read(c[0], c[1])
		require.ErrorContains(t, err, c[2], "%.80s", c[1])
	}
}

// endless repeats a text, and counts the bytes that have been read.
type endless struct {
	text    string
	numRead int
}

func (e *endless) Read(p []byte) (int, error) {
	n := copy(p, e.text[e.numRead%len(e.text):])
	e.numRead += n
	return n, nil
}

func TestAFileIsReadOnlyAsFarAsItsDocuments(t *testing.T) {
	t.Parallel()
	for format, c := range map[string][2]string{
		peerexport.MongoDB: {"[", `{"_id":"a"},`}, peerexport.CouchDB: {`{"rows":[`, `{"_id":"a"},`}, peerexport.Firebase: {`{"all":{`, `"a":{"n":1},`},
	} {
		rest, count := &endless{text: c[1]}, 0
		r := &peerexport.Reader{Format: format, KeyDepth: 2, MaxBytes: 8 << 10}
		for _, err := range r.Documents(io.MultiReader(strings.NewReader(c[0]), rest)) {
			require.NoError(t, err)
			if count++; count == 10_000 {
				break
			}
		}
		require.InDelta(t, 10_000*len(c[1]), rest.numRead, 64<<10, format)
	}
}

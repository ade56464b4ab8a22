package peerexport_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/cli/internal/peerexport"
)

func TestAMongoDBIDHasOneKeyInEveryDialect(t *testing.T) {
	t.Parallel()
	const uuid, bytes = "c8edabc3-f738-4ca3-b68d-ab92a91478a3", `"yO2rw/c4TKO2jauSqRR4ow=="`
	for want, ids := range map[string][]string{
		uuid: {
			`{"$binary":{"base64":` + bytes + `,"subType":"04"}}`, `{"$binary":{"subType":"4","base64":"yO2rw\/c4TKO2jauSqRR4ow=="}}`,
			`{ "$binary": ` + bytes + `, "$type": "04" }`, `{"$type":"4","$binary":` + bytes + `}`, `{"$binary":` + bytes + `,"$type":4}`,
			`{"$uuid":"` + uuid + `"}`, `{"$uuid":"C8EDABC3F7384CA3B68DAB92A91478A3"}`, `{"\u0024uuid":"` + uuid + `"}`,
		},
		"c8edabc3f7384ca3b68dab92a91478a3": {`{"$binary":{"base64":` + bytes + `,"subType":"03"}}`, `{"$binary":` + bytes + `,"$type":"03"}`},
		"01":                               {`{"$binary":{"base64":"AQ==","subType":"04"}}`, `{"$binary":"AQ==","$type":"00"}`},
		"64b0c0ffee00000000000001":         {`{"$oid":"64b0c0ffee00000000000001"}`, `{"$oid":"64B0C0FFEE00000000000001"}`},
		"1000000":                          {`1000000`, `1000000.0`, `1e+06`, `{"$numberDouble":"1.0E+06"}`, `{"$numberInt":"1000000"}`, `{"$numberLong":1000000}`},
		"0.12345678901234567890":           {`{"$numberDecimal":"0.12345678901234567890"}`},
		"9007199254740993":                 {`9007199254740993`, `{"$numberLong":"9007199254740993"}`},
		`{"of":"R&D","n":2,"by":"` + uuid + `"}`: {
			`{"of":"R\u0026D","n":2.0,"by":{"$binary":` + bytes + `,"$type":"04"}}`, `{"of":"R&D","n":{"$numberDouble":"2.0"},"by":{"$uuid":"` + uuid + `"}}`,
		},
	} {
		for _, id := range ids {
			documents, _, err := read(peerexport.MongoDB, `{"_id":`+id+`}`)
			require.NoError(t, err, id)
			require.Len(t, documents, 1)
			require.Equal(t, want+" ", documents[0][:min(len(want)+1, len(documents[0]))], id)
		}
	}
}

func TestAMongoDBValueIsTheSameInEveryDialect(t *testing.T) {
	t.Parallel()
	for want, values := range map[string][]string{
		`"c8edabc3-f738-4ca3-b68d-ab92a91478a3"`: {
			`{"$binary":{"base64":"yO2rw/c4TKO2jauSqRR4ow==","subType":"04"}}`, `{"$uuid":"c8edabc3f7384ca3b68dab92a91478a3"}`,
		},
		`{"$binary":{"base64":"AQ==","subType":"8a"}}`: {`{"$binary":"AQ==","$type":"8A"}`, `{"$binary":{"subType":"8a","base64":"AQ=="}}`},
		`{"$regularExpression":{"pattern":"^a\\d","options":"i"}}`: {
			`{"$regex":"^a\\d","$options":"i"}`, `{"$options":"i","$regex":"^a\\d"}`, `{"$regularExpression":{"options":"i","pattern":"^a\\d"}}`,
		},
		`{"$timestamp":{"t":1,"i":2}}`:                                                  {`{"$timestamp":{"i":2,"t":1}}`},
		`{"$date":{"$numberLong":"9000000000000000"}}`:                                  {`{"$date":9000000000000000}`},
		`{"$code":"f()","$scope":{"n":1}}`:                                              {`{"$code":"f()","$scope":{"n":{"$numberInt":"1"}}}`, `{"$code":"f()","$scope":{"n":1}}`},
		`{"$regex":{"$regularExpression":{"pattern":"a","options":""}},"$options":"i"}`: {`{"$regex":{"$regex":"a","$options":""},"$options":"i"}`},
		`{"$type":"string","n":1}`:                                                      {`{"$type":"string","n":{"$numberInt":"1"}}`},
	} {
		for _, value := range values {
			documents, _, err := read(peerexport.MongoDB, `{"_id":7,"v":[`+value+`]}`)
			require.NoError(t, err, value)
			require.Equal(t, []string{`7 {"_id":7,"v":[` + want + `]}`}, documents, value)
		}
	}
}

func TestFilesWithoutTheDataGiveNoDocument(t *testing.T) {
	t.Parallel()
	const restDocument = `{"name":"projects/p/databases/(default)/documents/users/u1","fields":{"age":{"integerValue":"7"}}}`
	for format, causes := range map[string]map[string][]string{
		peerexport.Firebase: {
			"instead of data": {
				`{"error":"Permission denied"}`, "{\r\n  \"error\" : \"Permission denied\"\r\n}\r\n", `{"error":"unauthorized","reason":"no"}`,
				`{"correctUrl":"https://db.example","error":"Database lives in a different region."}`,
				`{"error":{"code":403,"message":"no","status":"PERMISSION_DENIED"}}`, `[{"error":{"code":403,"message":"no"}}]`, `{"code":"no_table","message":"no"}`,
			},
			"Firestore": {
				`{"__collections__":{"users":{"u1":{"name":"a"}}}}`, `{"users":{"u1":{"name":"a","__collections__":{}}}}`,
				`{"u1":{"name":"a","__collections__":{}}}`, `{"users":{"u1":{"at":{"__datatype__":"timestamp","value":{"_seconds":1}}}}}`,
				`{"users":{"u1":{"subCollection":{"users/u1/orders":{"o1":{}}}}}}`, `{"meta":{"format":"JSON","app":"firefoo"},"data":{"u1":{}}}`,
				`{"documents":[` + restDocument + `]}`, restDocument, `[{"document":` + restDocument + `}]`,
			},
			"the file is empty": {"", "\r\n"},
			"shallow=true":      {`{"users":true,"posts":true}`},
			"priority":          {`{"users":{".priority":1,"u1":{}}}`, `{"title":{".value":"a",".priority":1}}`, `{"users":{"u1":{"age":{".value":7,".priority":1}}}}`},
			"security rules":    {`{"rules":{".read":true}}`},
			"--format couchdb":  {`{"total_rows":1,"offset":0,"rows":[{"id":"a","key":"a","value":{"rev":"1-x"}}]}`, `[{"id":"a","key":"a","value":{"rev":"1-x"}}]`},
			"--format mongodb":  {`{"_id":{"$oid":"a1"},"name":"a"}`, `[{"_id":{"$oid":"a1"},"name":"a"}]`},
		},
		peerexport.CouchDB: {
			"the file is empty":   {""},
			"only a revision":     {`[{"id":"a","key":"a","value":{"rev":"1-x"}}]`, `{"id":"a","key":"a","value":{"rev":"1-x"},"doc":null}`},
			`the error "timeout"`: {`{"rows":[{"key":"a","error":"timeout"}]}`, `[{"key":"a","error":"timeout"}]`},
			"--format mongodb":    {`{"_id":{"$oid":"a1"}}`},
		},
		peerexport.MongoDB: {"instead of data": {`{"error":"invalid session"}`}},
	} {
		for cause, files := range causes {
			for _, file := range files {
				documents, _, err := read(format, file)
				require.ErrorContains(t, err, cause, file)
				require.Empty(t, documents, file)
			}
		}
	}
}

func TestFirestoreIsRefusedWhereverItsFirstMarkIs(t *testing.T) {
	t.Parallel()
	file := `{"users":{"u0":{"text":"` + strings.Repeat("x", 2*peerexport.HeadBytes) + `"},"u1":{"__collections__":{}}}}`
	_, _, err := read(peerexport.Firebase, file)
	require.ErrorContains(t, err, "Firestore")
}

func TestFirebaseDataThatResemblesAnotherFileIsImported(t *testing.T) {
	t.Parallel()
	for file, want := range map[string][]string{
		`{"error":"none","users":{"u1":{"n":1}}}`:      {`error "none"`, `users/u1 {"n":1}`},
		`{"error":{"e1":{"code":1,"message":"a"}}}`:    {`error/e1 {"code":1,"message":"a"}`},
		`{"open":true,"likes":{"u1":true}}`:            {`open true`, `likes/u1 true`},
		`{"a":{"b":{"text":"\"__collections__\":{"}}}`: {`a/b {"text":"\"__collections__\":{"}`},
		`{"a":{"b":{"_id":"b","_rev":"1-x"}}}`:         {`a/b {"_id":"b","_rev":"1-x"}`},
		`{"a":{"b":{"n":1,".priority":2}}}`:            {`a/b {"n":1,".priority":2}`},
	} {
		documents, _, err := read(peerexport.Firebase, file)
		require.NoError(t, err, file)
		require.Equal(t, want, documents)
	}
}

func TestCouchDBResponsesMayHaveSortedFields(t *testing.T) {
	t.Parallel()
	documents, _, err := read(peerexport.CouchDB, `{"bookmark":"b","docs":[{"_id":"a"}],"execution_stats":{}}`)
	require.NoError(t, err)
	require.Equal(t, []string{`a {"_id":"a"}`}, documents)
}

package data

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
)

// readRecords returns the records of a file with the key column id, each as its key, a space and its value.
func readRecords(t *testing.T, file string, types map[string]columnType) (records []string, _ error) {
	t.Helper()
	l := defaultLayout(t.Logf)
	l.chosen[roleKey], l.records = "id", &recordOptions{types: types}
	for item, err := range l.entries(strings.NewReader(file)) {
		if err != nil {
			return records, err
		}
		records = append(records, item.Key+" "+string(item.Value))
	}
	return records, nil
}

func TestRecordsAreReadAsPeopleSaveThem(t *testing.T) {
	t.Parallel()
	for _, file := range []string{
		"id,name\n007,Zoë\n",
		"\ufeffid;name\r\n007;Zoë\r\n;\r\n",
		"\xff\xfei\x00d\x00\t\x00n\x00a\x00m\x00e\x00\n\x000\x000\x007\x00\t\x00Z\x00o\x00\xeb\x00",
		"sep=;\n\"id\";\"name\"\n\"007\";\"Zoë\"",
		"ID\n\nid;name\n007;Zoë\n",
		"id,name,,\n007,Zoë,,\n",
		"id , name\n007 , Zoë\n",
		`{"id": "007", "name": "Zoë"}`,
		"[\n  {\"id\":\"007\",\n   \"name\":\"Zoë\"}\n]",
	} {
		records, err := readRecords(t, file, nil)
		require.NoError(t, err, file)
		require.Equal(t, []string{`007 {"id":"007","name":"Zoë"}`}, records, file)
	}
}

func TestNoFieldOfARecordHasAMeaning(t *testing.T) {
	t.Parallel()
	const object = `{"entries":[{"key":"a"}],"id":12345678901234567890123,"ttl":"x","value":null,"deleted":true,"price":1.10,"\ud800":1e400}`
	records, err := readRecords(t, object, nil)
	require.NoError(t, err)
	require.Equal(t, []string{"12345678901234567890123 " + object}, records)

	records, err = readRecords(t, "key,id,expires_at,if_absent\nk,1,soon,<&>\n", nil)
	require.NoError(t, err)
	require.Equal(t, []string{`1 {"key":"k","id":"1","expires_at":"soon","if_absent":"<&>"}`}, records)
}

func TestBadRecordsAreRefusedWithTheirLine(t *testing.T) {
	t.Parallel()
	for file, want := range map[string]string{
		"id,a,a\n1,2,3\n":                    `line 1: columns 2 and 3 are both named "a"`,
		"Id,ID\n1,2\n":                       `line 1: "id" could mean "Id" or "ID"`,
		",id\n0,1\n":                         `line 2: column 1 has "0", but no name`,
		"id,a\n1,2\n ,3\n":                   `line 3: the key in "id" is empty`,
		"id,a,b\n1,2\n":                      "line 2: this row has 2 cells but the header has 3",
		"id,a\n1,2,3\n":                      "line 2: this row has 3 cells but the header has 2",
		"id,a\n1,2\n\ufeffid,a\n":            "line 3: this row repeats the header",
		"id,a\n1,caf\xe9\n":                  "line 2: the text is not UTF-8",
		"1,anna\n2,bob\n":                    `no header has the column "id"; line 1 has "1", "anna"`,
		"{\"id\":1}\n{\"a\":1}":              `line 2: this record has no field "id": give it a key`,
		`{"id":null}`:                        `line 1: "id" is null`,
		`{"id":1,"a":1,"\u0061":2}`:          `line 1: this record is ambiguous, because it has the field "a" more than once`,
		`[{"id":1},2]`:                       "line 1: 2 is not a record",
		`{"count":1,"users":[{"id":"007"}]}`: `if the records are in its field "users"`,
	} {
		_, err := readRecords(t, file, nil)
		require.ErrorContains(t, err, want, file)
	}
}

func TestNumbersKeepTheirDigits(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		cell, mark string
		mayBeComma bool
		want       string
	}{
		{"12345678901234567890.10", "", false, "12345678901234567890.10"},
		{"+007", "", false, "7"},
		{"−.5E+3", "", false, "-0.5E+3"},
		{"0", "", false, "0"},
		{"1.234", "", false, "1.234"},
		{"0.234", "", true, "0.234"},
		{"1.234", ".", true, "1.234"},
		{"1.234", ",", true, "1234"},
		{"1.234.567,80", ",", true, "1234567.80"},
		{"1\u202f234,5", ",", true, "1234.5"},
		{"1,234.5", ".", false, "1234.5"},
		{"1.234", "", true, "add --decimal-mark"},
		{"1,234", "", false, "--decimal-mark"},
		{"1,5", "", true, "--decimal-mark"},
		{"1,5", ".", false, "is not a number"},
		{"1.5", ",", true, "is not a number"},
		{"-", "", false, "is not a number"},
		{"e5", "", false, "is not a number"},
		{"NaN", "", false, "is not a number"},
	} {
		if got, err := parseNumber(c.cell, c.mark, c.mayBeComma); json.Valid([]byte(c.want)) {
			require.NoError(t, err, c.cell)
			require.Equal(t, c.want, got, c.cell)
		} else {
			require.ErrorContains(t, err, c.want, c.cell)
		}
	}
}

func TestRecordsSurviveARoundTripThroughCSV(t *testing.T) {
	t.Parallel()
	names := []string{"a", "A", "b, c", " d ", "=e", "'=e", "f\ng", "h;i"}
	kinds := [][]string{
		{`"007"`, `"=1+1"`, `"'=1"`, `"-5"`, `" x "`, `" "`, `"a\r\nb"`, `"\"q\",;"`, `"\t"`, `"true"`},
		{`"x"`, `""`},
		{`-1.50`, `1.234`, `1e400`, `12345678901234567890123`, `-0`},
		{`true`, `false`},
		{`null`, `1`, `"1"`, `"=1"`, `"\u001b"`, `"\r"`, `{"n":[1,{}]}`, `[]`, `true`},
		{`5`, `null`, `"five"`, `" 5"`, `"TRUE"`, `"null"`, `"[1]"`, `"\"q\""`, `""`, `" "`, `"=1"`, `"'=1"`, `"-"`, `"007"`},
	}
	random := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		sheet, err := newRecordSheet()
		require.NoError(t, err)
		x, kindOf, wanted := recordExport{keyColumn: "id"}, random.Perm(len(names)), []string{}
		for row := range 1 + random.IntN(3) {
			key, d := fmt.Sprint("=", row), document{}
			d.add("id", quoteJSON(key))
			for i, name := range names {
				if values := kinds[kindOf[i]%len(kinds)]; random.IntN(4) > 0 {
					d.add(name, []byte(values[random.IntN(len(values))]))
				}
			}
			require.NoError(t, x.add(kv.Entry{Key: key, Value: d.encode()}, sheet.add))
			wanted = append(wanted, key+" "+string(d.encode()))
		}
		var file bytes.Buffer
		require.NoError(t, sheet.write(t.Context(), &file, false))
		sheet.close()
		require.NotRegexp(t, `(?m)(^|,)"?=`, file.String(), "a spreadsheet would run it")

		types := map[string]columnType{}
		for _, c := range sheet.columns {
			types[c.name] = c.typeAmong(sheet.rows)
		}
		got, err := readRecords(t, file.String(), types)
		require.NoError(t, err, file.String())
		require.Len(t, got, len(wanted))
		for i := range wanted {
			require.Equal(t, membersOf(wanted[i]), membersOf(got[i]), file.String())
		}
	}
}

func TestOneValueOfAnotherTypeLeavesTheTextsOfItsColumnAsTheyAre(t *testing.T) {
	t.Parallel()
	sheet, err := newRecordSheet()
	require.NoError(t, err)
	defer sheet.close()
	for _, status := range []string{`"open"`, `5`, `"5"`, `null`, `"done"`} {
		require.NoError(t, sheet.add(parseDocument([]byte(`{"status":`+status+`}`))))
	}
	var file bytes.Buffer
	require.NoError(t, sheet.write(t.Context(), &file, false))
	require.Equal(t, []string{"status", "open", "5", `"""5"""`, "null", "done"}, strings.Fields(file.String()))
	require.Equal(t, "--column-type status=mixed", sheet.typeFlags())
}

// membersOf returns the bytes of each member of a record from readRecords, with its key under the name "".
func membersOf(record string) map[string]string {
	key, value, _ := strings.Cut(record, " ")
	d, members := parseDocument([]byte(value)), map[string]string{"": key}
	for i, name := range d.names {
		members[name] = string(d.values[i])
	}
	return members
}

func TestFieldsWithoutAColumnShareTheLastOne(t *testing.T) {
	t.Parallel()
	var many strings.Builder
	for i := range maxColumns {
		fmt.Fprintf(&many, `"%d":1,`, i)
	}
	for name, before := range map[string]string{
		`a\u0001`: "", `\u001b[2J`: "", `\r`: "", `\u007f`: "", `\u202e`: "", "": "", " ": "",
		strings.Repeat("n", maxNameBytes+1): "", "surplus": many.String(),
	} {
		sheet, err := newRecordSheet()
		require.NoError(t, err)
		sheet.keyColumn = "id"
		require.NoError(t, sheet.add(parseDocument(fmt.Appendf(nil, `{%s"%s":7,"id":"a"}`, before, name))))
		require.NoError(t, sheet.add(parseDocument([]byte(`{"id":"b"}`))))
		var file bytes.Buffer
		require.NoError(t, sheet.write(t.Context(), &file, false))
		sheet.close()
		require.True(t, fitsCell(file.String()))
		got, err := readRecords(t, file.String(), map[string]columnType{"other_fields": typeJSON})
		require.NoError(t, err)
		require.JSONEq(t, `{"`+name+`":7}`, membersOf(got[0])["other_fields"])
		require.NotContains(t, got[1], "other_fields")
	}
}

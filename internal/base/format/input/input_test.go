package input_test

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/iotest"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/kvnode/kvnode/internal/base/format/input"
	"github.com/kvnode/kvnode/internal/dev/test/proptest"
)

// encodings returns a text in each supported encoding, by name.
func encodings(text string) map[string]string {
	units := utf16.Encode([]rune(text))
	little, big := make([]byte, 0, 2*len(units)), make([]byte, 0, 2*len(units))
	for _, u := range units {
		little, big = append(little, byte(u), byte(u>>8)), append(big, byte(u>>8), byte(u))
	}
	return map[string]string{
		"UTF-8": text, "UTF-8 with a mark": "\ufeff" + text,
		"UTF-16 of PowerShell": "\xff\xfe" + string(little), "UTF-16, big end first": "\xfe\xff" + string(big),
		"UTF-16 without a mark": string(little), "UTF-16, big end first, without a mark": string(big),
	}
}

func TestTextIsTheSameInWhateverEncodingItIsSaved(t *testing.T) {
	proptest.Check(t, func(t *rapid.T) {
		text := "{ " + rapid.String().Draw(t, "text") // a byte order mark inside the text is kept
		for how, raw := range encodings(text) {
			for _, r := range []io.Reader{strings.NewReader(raw), iotest.OneByteReader(strings.NewReader(raw)), iotest.DataErrReader(strings.NewReader(raw))} {
				got, err := io.ReadAll(input.NewReader(r))
				require.NoError(t, err, how)
				require.Equal(t, text, string(got), how)
			}
			got, err := input.Text([]byte(raw))
			require.NoError(t, err, how)
			require.Equal(t, text, string(got), how)
		}
	})
}

func TestTextThatWouldHaveToBeGuessedIsRefused(t *testing.T) {
	for raw, want := range map[string]string{
		"{\"k\":\"\xeb\"}":                     "save it as UTF-8",
		"{}\xc3":                               "save it as UTF-8",
		"\xff\xfe{\x00\x00\xd8":                "incomplete UTF-16 character",
		"\xff\xfe{\x00\x00\xd8a\x00":           "incomplete UTF-16 character",
		"\xff\xfe{\x00\x00\xdc\x00\xd8":        "incomplete UTF-16 character",
		"\xff\xfe{\x00}":                       "incomplete UTF-16 character",
		strings.Repeat(" ", 40_000) + "\xe9 a": "save it as UTF-8",
		"\x1f\x8b\x08\x00\x00":                 "a gzip file",
		"PK\x03\x04\x14\x00":                   "a zip archive",
		"\xff\xfe\x00\x00{\x00\x00\x00":        "UTF-32",
		"\x00\x00\xfe\xff\x00\x00\x00{":        "UTF-32",
	} {
		_, err := io.ReadAll(input.NewReader(strings.NewReader(raw)))
		require.ErrorContains(t, err, want, "%.20q", raw)
	}
}

// read formats each value of a text with its line, followed by the error.
func read(text, list string) string {
	var out strings.Builder
	for v, err := range input.Values(iotest.HalfReader(strings.NewReader(text)), list, 1<<10) {
		if err != nil {
			return out.String() + err.Error()
		}
		fmt.Fprintf(&out, "%d%s ", v.Line, v.Raw)
	}
	return strings.TrimSpace(out.String())
}

func TestValuesAreFoundInAnyLayoutWithTheirLines(t *testing.T) {
	for _, c := range []struct{ text, want string }{
		{"", ""},
		{" \r\n\t", ""},
		{"null", ""},
		{"[]", ""},
		{"{\"a\":1}\n{\"b\":2}\n", `1{"a":1} 2{"b":2}`},
		{"{\"a\":1}\r\n\r\n{\"b\":2}", `1{"a":1} 3{"b":2}`},
		{"{\"a\":1}\r{\"b\":2}\r\r{\"c\":3}\r", `1{"a":1} 2{"b":2} 4{"c":3}`},
		{`{"a":1}{"b":2} 7 "x"`, `1{"a":1} 1{"b":2} 17 1"x"`},
		{"[\n  {\"a\":1},\n\n  {\"b\":2}\n]\n", `2{"a":1} 4{"b":2}`},
		{"[{\"a\":1}\n,{\"b\":2}]\n[{\"c\":3}]\n{\"d\":4}", `1{"a":1} 2{"b":2} 3{"c":3} 4{"d":4}`},
		{"[null]", "1null"},
		{"{\"a\":\n1}\n{\"b\":2}", "1{\"a\":\n1} 3{\"b\":2}"},
		{" { \"list\" :\n[ {\"a\":1},\n{\"b\":2} ], \"more\": [{\"x\":[]}], \"n\": 1}\n{\"c\":3}", `2{"a":1} 3{"b":2} 4{"c":3}`},
		{`{"list":[]}`, ""},
		{`{"list":7}`, `1{"list":7}`},
		{"{\"k\":\"\ufeff a\\r\\n\"}", "1{\"k\":\"\ufeff a\\r\\n\"}"},
	} {
		for how, text := range encodings(c.text) {
			if len(c.text) > 1 { // detecting UTF-16 without a byte order mark takes two bytes
				require.Equal(t, c.want, read(text, "list"), "%q as %s", c.text, how)
			}
		}
	}
	require.Equal(t, `1{"list":[]}`, read(`{"list":[]}`, ""))
	require.Empty(t, read("\ufeff", ""))
}

func TestMistakesAreNamedWithTheirLineAndWhatToDo(t *testing.T) {
	for _, c := range []struct{ text, want string }{
		{"key,value\na,1", "line 1: invalid character 'k' at start of value: this is not JSON"},
		{"```json\n{}", "line 1: invalid character '`' at start of value: this is not JSON"},
		{"{}\n{\"a\":1,}", "1{} line 2: invalid character '}' at start of string: remove the comma before it"},
		{"[{},\r{},\r]", "1{} 2{} line 2: invalid character ',' at start of value: remove this comma before the closing bracket"},
		{"\"a\tb\"", `line 1: invalid character '\t' in string: write a tab inside a string as \t`},
		{`{"a":NaN}`, "line 1: invalid character 'N' at start of value: JSON has neither NaN nor Infinity, and text needs quotes"},
		{"[{}\n{}]", "1{} line 2: a comma is missing before this element of the array"},
		{"{},\n{}", "1{} line 1: invalid character ',' at start of value: separate values without commas, or enclose them in [ and ]"},
		{"{}\n{\"a\":“1”}", "1{} line 2: invalid character '“' at start of value: strings need straight double quotes"},
		{"{\n'a':1}", "line 2: invalid character '\\'' at start of string: strings need straight double quotes"},
		{"// all\n{}", "line 1: invalid character '/' at start of value: JSON has no comments: remove it"},
		{"{}\n{\"a\":\"b\n}", "1{} line 2: invalid character '\\n' in string: a quote is missing, or a line break inside a string is not written as \\n"},
		{`{"a":"C:\x"}`, "line 1: invalid escape sequence `\\x` in string: write a backslash inside a string as \\\\"},
		{"{\"a\":1\n{\"b\":2}", "line 2: invalid character '{' after object value (expecting ',' or '}')"},
		{"{}\n\ufeff{}", "1{} line 2: invalid character '\\ufeff' at start of value: this is a byte order mark inside the text, perhaps from concatenating files: remove it"},
		{"{\n\u00a0\"a\":1}", "line 2: invalid character '\\u00a0' at start of string: it looks like a space but is not one: replace it"},
		{"{}\n{\"a\":", "1{} line 2: the text ends inside a JSON value: the file is truncated, or a closing bracket or quote is missing"},
		{"[{}", "1{} line 1: the text ends inside a JSON value: the file is truncated, or a closing bracket or quote is missing"},
		{"{}\n]", "1{} line 2: invalid character ']' at start of value: there is no matching opening bracket"},
		{"{}\n{\"a\":\"\xeb\"}", "1{} line 2: the text is not UTF-8, and may be in an older code page such as Windows-1252: save it as UTF-8, and encode binary data as base64"},
	} {
		require.Equal(t, c.want, read(c.text, ""), "%q", c.text)
	}
}

func TestErrorsOfTheReaderAreNotTakenForMistakes(t *testing.T) {
	gone := errors.New("gone")
	var last error
	for _, err := range input.Values(io.MultiReader(strings.NewReader("{}\n{"), iotest.ErrReader(gone)), "", 1<<10) {
		last = err
	}
	require.ErrorIs(t, last, gone)
	require.EqualError(t, last, "line 2: gone")
}

// endless is one JSON string without an end.
type endless struct{ read int }

func (e *endless) Read(p []byte) (int, error) {
	for i := range p {
		p[i] = '"'
		if e.read+i > 0 {
			p[i] = 'x'
		}
	}
	e.read += len(p)
	return len(p), nil
}

func TestValueWithoutEndIsRefusedBeforeItFillsTheMemory(t *testing.T) {
	source := &endless{}
	for _, err := range input.Values(source, "", 1<<20) {
		require.EqualError(t, err, "line 1: the JSON value that begins here is too long, or is not terminated")
	}
	require.Less(t, source.read, 3<<20)
}

func TestDocumentIsOneValueOrNone(t *testing.T) {
	for text, want := range map[string]string{
		"": "", "\ufeff\r\n": "", "\ufeff {\"a\":1}\r\n": `{"a":1}`, "\xff\xfe[\x00]\x00": "[]",
		"{\"a\":1,\r\n}":     "line 2: invalid character '}' at start of string: remove the comma before it",
		"{\"a\":\n":          "line 2: the text ends inside a JSON value: the file is truncated, or a closing bracket or quote is missing",
		"{}\r{}":             "line 2: invalid character '{' after the end of the value",
		"{\n\"a\":\"\xeb\"}": "line 2: the text is not UTF-8, and may be in an older code page such as Windows-1252: save it as UTF-8, and encode binary data as base64",
	} {
		got, err := input.Document([]byte(text))
		if err != nil {
			got = []byte(err.Error())
		}
		require.Equal(t, want, string(got), "%q", text)
	}
}

func FuzzValues(f *testing.F) {
	f.Add([]byte("[{\"a\":1},\r\n{\"b\":\"\\u00e9\"}]"))
	f.Add([]byte("\xff\xfe{\x00}\x00"))
	f.Add([]byte("{\"list\":[1,2]}"))
	f.Fuzz(func(t *testing.T, raw []byte) {
		for v, err := range input.Values(strings.NewReader(string(raw)), "list", 1<<10) {
			if err == nil {
				require.True(t, utf8.Valid(v.Raw))
				require.Positive(t, v.Line)
			}
		}
	})
}

func TestMembersOfAnObjectComeOneAtATime(t *testing.T) {
	for text, want := range map[string]string{
		"": "", "{}": "",
		"{\"a\":1,\n\"\\u00e9\":\n{\"c\":[]}}\n{\"d\":null}": `1 a 1;2 é {"c":[]};4 d null;`,
		"// all\n{}":           "line 1: invalid character '/' at start of value: JSON has no comments",
		"[1]":                  "line 1: expected { to begin a JSON object",
		"{\"a\":1\n\"b\":2}":   "1 a 1;line 2: a comma is missing",
		"{\"a\":1,\n}":         "1 a 1;line 1: invalid character ',' at start of value: remove this comma",
		"{\"a\":1,\n\"b\":\"2": "1 a 1;line 2: the text ends inside",
		`{"\ud800":1}`:         "line 1: this name is not valid Unicode",
	} {
		var out strings.Builder
		for m, err := range input.Members(iotest.HalfReader(strings.NewReader(text)), 1<<10) {
			if err != nil {
				out.WriteString(err.Error())
				break
			}
			fmt.Fprintf(&out, "%d %s %s;", m.Line, m.Name, m.Raw)
		}
		require.True(t, strings.HasPrefix(out.String(), want) && (want != "" || out.Len() == 0), "%q: %s", text, &out)
	}
}

func TestAFloodOfWhiteSpaceIsRefusedEarly(t *testing.T) {
	var last error
	for _, err := range input.Values(strings.NewReader("{}"+strings.Repeat("\n", 2<<20)), "", 64<<20) {
		last = err
	}
	require.EqualError(t, last, "line 1: more than 1 MiB of white space follows: remove it")
}

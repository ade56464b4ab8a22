package overlap_test

import (
	"fmt"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/model/overlap"
	"github.com/kvnode/kvnode/kv"
)

func version(value string) kv.Version {
	if value == "deleted" {
		return kv.Version{Deleted: true}
	}
	return kv.Version{Value: []byte(value)}
}

func call(base, older, newer, result string, places ...string) kv.MergeCall {
	c := kv.MergeCall{Base: new(version(base)), Versions: []kv.Version{version(older), version(newer)}, Value: version(result).Value, Overlaps: places}
	if c.Value == nil {
		c.Verdict = string(kv.VerdictDelete)
	}
	return c
}

func format(x kv.Excerpt) string {
	if x.Absent {
		return "nothing"
	}
	return fmt.Sprintf("%s at %s", x.Value, x.At)
}

func TestEachSideIsFoundAtItsOwnPlace(t *testing.T) {
	for name, c := range map[string]struct {
		config string
		call   kv.MergeCall
		want   [3]string // the base and the sides
	}{
		"a member": {
			"", call(`{}`, ` {"a\/b" : {"~":"x,}"} } `, `{"a/b":{"~":2}}`, `{"a/b":{"~":2}}`, "/a~1b/~0"),
			[3]string{"nothing", `"x,}" at /a~1b/~0`, "2 at /a~1b/~0"},
		},
		"a deleted document": {"", call(`1`, "deleted", `2`, `2`, ""), [3]string{"1 at ", "nothing", "2 at "}},
		"another type on the way": {
			"", call(`{"a":{"b":0}}`, `{"a":7}`, `{"a":{"b":1}}`, `{"a":{"b":1}}`, "/a/b"), [3]string{"0 at /a/b", "7 at /a", "1 at /a/b"},
		},
		"elements with ids in other encodings": {
			"", call(`[{"id":10,"n":0}]`, `[{"id":3},{"id":1e1,"n":1}]`, `[{"id":10.0,"n":2},{"id":4}]`, `[{"id":3},{"id":10,"n":2},{"id":4}]`, "/1/n"),
			[3]string{"0 at /0/n", "1 at /1/n", "2 at /0/n"},
		},
		"an element with an _id that a side has removed": {
			"", call(`[{"_id":"é"},{"_id":"b"}]`, `[{"_id":"b"}]`, `[{"_id":"\u00e9","n":1},{"_id":"b"}]`, `[{"_id":"é","n":1},{"_id":"b"}]`, "/0"),
			[3]string{`{"_id":"é"} at /0`, "nothing", `{"_id":"\u00e9","n":1} at /0`},
		},
		"the rule whose wildcard comes later": {
			`{"/*/l":"id:id","/a/*":"id:sku"}`,
			call(`{"a":{"l":[{"sku":1,"id":1,"n":0}]}}`, `{"a":{"l":[{"sku":2,"id":1},{"sku":1,"id":2,"n":1}]}}`, `{"a":{"l":[{"sku":1,"id":1,"n":2}]}}`,
				`{"a":{"l":[{"sku":1,"id":1,"n":2}]}}`, "/a/l/0/n"),
			[3]string{"0 at /a/l/0/n", "1 at /a/l/1/n", "2 at /a/l/0/n"},
		},
		"a list of rules": {
			`{"":["delete-wins","id:k"]}`, call(`[{"k":1,"n":0}]`, `[{"k":2},{"k":1,"n":1}]`, `[{"k":1,"n":2}]`, `[{"k":1,"n":2},{"k":2}]`, "/0/n"),
			[3]string{"0 at /0/n", "1 at /1/n", "2 at /0/n"},
		},
		"an object that both sides have moved": {
			"", call(`{"a":[{"id":1}],"b":[],"c":[]}`, `{"a":[],"b/":[0,{"id":1}],"c":[]}`, `{"a":[],"c":[{"id":1}]}`, `{"a":[],"b/":[0],"c":[{"id":1}]}`, "/c/0"),
			[3]string{`{"id":1} at /a/0`, `{"id":1} at /b~1/1`, `{"id":1} at /c/0`},
		},
		"a member of an object that has moved into a new array": {
			"", call(`{"a":[{"id":1,"n":0}]}`, `{"a":[{"id":1,"n":1}]}`, `{"b":{"c":[{"id":1,"n":2}]}}`, `{"b":{"c":[{"id":1,"n":2}]}}`, "/b/c/0/n"),
			[3]string{"0 at /a/0/n", "1 at /a/0/n", "2 at /b/c/0/n"},
		},
		"a move against a removal": {
			"", call(`{"a":[{"id":1}]}`, `{"a":[],"b":7}`, `{"a":[],"b":[{"id":1}]}`, `{"a":[],"b":[{"id":1}]}`, "/b/0"),
			[3]string{`{"id":1} at /a/0`, "nothing", `{"id":1} at /b/0`},
		},
		"an ID that is not unique": {
			"", call(`{"a":[{"id":1}],"b":[{"id":1}]}`, `{"a":[],"b":[{"id":1}]}`, `{"a":[{"id":1,"n":1}],"b":[]}`, `{"a":[{"id":1,"n":1}],"b":[]}`, "/a/0"),
			[3]string{`{"id":1} at /a/0`, "nothing", `{"id":1,"n":1} at /a/0`},
		},
		"a delete that has won": {"", call(`1`, `2`, "deleted", "deleted", ""), [3]string{"1 at ", "2 at ", "nothing"}},
		"elements by position": {
			"", call(`[1,2,3]`, `[1,4,3]`, `[0,1,5,3]`, `[0,1,5,3]`, "/2"), [3]string{"2 at /1", "4 at /1", "5 at /2"},
		},
		"several elements for one": {
			"", call(`[1,2,3]`, `[1,4,6,3]`, `[1,5,3]`, `[1,5,3]`, "/1"), [3]string{"2 at /1", "[4,6] at ", "5 at /1"},
		},
		"lines": {
			"", call("a\nb\nc\nd\n", "0\n1\na\nX\nY\nc\nd\n", "a\nZ\nc\nD", "0\n1\na\nZ\nc\nD", "4"),
			[3]string{"b\n at 2", "X\nY\n at 4", "Z\n at 2"},
		},
		"lines that a side has removed": {
			"", call("a\nb\nc", "a\nc\n", "a\nB\nc", "a\nB\nc\n", "2"), [3]string{"b\n at 2", "nothing", "B\n at 2"},
		},
		"lines of a new text": {
			"", call("deleted", "a\nx\n", "a\ny\n", "a\nx\ny\n", "2"), [3]string{"nothing", "x\n at 2", "y\n at 2"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			d := overlap.Describer{Config: c.config}
			d.Add(1, c.call)
			require.Len(t, d.Details, 1)
			o := d.Details[0]
			require.Equal(t, c.want, [3]string{format(o.Base), format(o.Sides[0]), format(o.Sides[1])})
		})
	}
}

func TestPartOfAMergedSideIsTracedToItsEdit(t *testing.T) {
	first := call(`{"x":0,"y":0}`, `{"x":1,"y":0}`, `{"x":0,"y":2}`, `{"x":1,"y":2}`)
	first.Versions[0].Dot, first.Versions[1].Dot = "anna", "bob"
	second := call(`{"x":0,"y":0}`, `{"x":1,"y":2}`, `{"x":3,"y":0}`, `{"x":3,"y":2}`, "/x")
	second.Versions[0].Dot, second.Merged = "bob", 1
	var both, alone overlap.Describer
	both.Add(1, first, second)
	require.Equal(t, 2, both.Details[0].Call)
	require.Equal(t, kv.Excerpt{Value: []byte("1"), Dot: "anna", At: "/x"}, both.Details[0].Sides[0])
	alone.Add(2, second)
	require.True(t, alone.Details[0].Sides[0].Merged)
}

func TestDescriptionIsBounded(t *testing.T) {
	large := `"` + strings.Repeat("é", 1<<15) + `"`
	var d overlap.Describer
	d.Add(1, call(large, large, large, large, make([]string, 1000)...))
	require.Less(t, d.Size(), 2<<20)
	require.True(t, d.Details[0].Sides[0].Cut)
	require.True(t, utf8.Valid(d.Details[0].Sides[0].Value))
}

func FuzzDescribe(f *testing.F) {
	f.Add(`[{"id":1}]`, `[]`, `[{"id":1,"a":[1,2]}]`, `[{"id":1,"a":[1]}]`, "/0/a/0")
	f.Add("a\n", "", "b", "b\n", "2")
	f.Add("{", "[1]", `"\\"`, "[[]]", "/0/-1")
	f.Add("", "", "", "", "0")
	f.Fuzz(func(t *testing.T, base, older, newer, result, place string) {
		var d overlap.Describer
		d.Add(1, call(base, older, newer, result, place))
		for _, o := range d.Details {
			require.Contains(t, result, string(o.Result.Value))
		}
	})
}

func TestPlacesReferToTheFinalResult(t *testing.T) {
	for name, c := range map[string]struct {
		calls [][]string // the result, followed by its places
		want  []string
	}{
		"other lines with one number": {[][]string{{"a\nb\nY\nd\n", "3"}, {"0\na\nB1\nY\nd\n"}, {"0\na\nB2\nY\nd\n", "3"}}, []string{"4", "3"}},
		"one line with two numbers":   {[][]string{{"a\nX\nc\n", "2"}, {"0\na\nY\nc\n", "3"}}, []string{"3"}},
		"a line that is gone":         {[][]string{{"a\nX\nc\n", "2"}, {"a\nc\n", "2"}}, []string{"2", "2"}},
		"a record that has moved":     {[][]string{{`{"l":[{"id":1},{"id":2,"n":1}]}`, "/l/1/n"}, {`{"l":[{"id":2,"n":1},{"id":1}]}`}}, []string{"/l/0/n"}},
		"a record at another depth":   {[][]string{{`{"l":[{"id":2,"n":1}]}`, "/l/0/n"}, {`{"l":[],"m":{"o":[{"id":2,"n":1}]}}`}}, []string{"/m/o/0/n"}},
		"a record that is gone":       {[][]string{{`{"l":[{"id":1},{"id":2}]}`, "/l/0/n"}, {`{"l":[{"id":2}]}`, "/l/0/n"}}, []string{"/l", "/l/0/n"}},
		"a member":                    {[][]string{{`{"x":1,"7":1}`, "/x", "/7"}, {`{"x":2,"7":2}`, "/x", "/7"}}, []string{"/x", "/7"}},
		"places of another form":      {[][]string{{"x", "row 1"}, {"y", "row 1"}}, []string{"row 1", "row 1"}},
	} {
		var p overlap.Places
		for _, one := range c.calls {
			p.Add([]byte(one[0]), one[1:], len(one)-1)
		}
		places, count := p.In([]byte(c.calls[len(c.calls)-1][0]))
		require.Equal(t, c.want, places, name)
		require.Equal(t, len(c.want), count, name)
	}
}

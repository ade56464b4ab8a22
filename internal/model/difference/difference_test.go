package difference_test

import (
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/model/difference"
)

func TestBetween(t *testing.T) {
	bytesOf := func(text string) []byte {
		if text == "absent" {
			return nil
		}
		return []byte(text)
	}
	const middle = " and some words that nobody has changed\nat any time, or "
	long, context := strings.Repeat("é", 200_000), strings.Repeat("é", 12)
	for _, tc := range [][3]string{
		{`{"a":1,"b":2}`, `{ "b":2, "a":1 }`, ``},
		{`{"a/b":null,"n":9007199254740992}`, `{"c":"<b>","n":9007199254740993}`, `/a~1b|null|; /c||"<b>"; /n|9007199254740992|9007199254740993`},
		{`[{"id":1},{"id":2,"n":1}]`, `[{"id":2,"n":2},{"id":3}]`, `/0|{"id":1}|; /0/n|1|2; /1||{"id":3}`},
		{`["a",{"n":1},"c"]`, `["x","a",{"n":2},"c"]`, `/0||"x"; /2/n|1|2`},
		{`{"t":"a red hat"}`, `{"t":"one red cap"}`, `/t|"a red hat"|"one red cap"`},
		{"A" + middle + "B", "C" + middle + "D", `1|"A and some words that nob…"|"C and some words that nob…"; ` +
			`2|"…changed\nat any time, or B"|"…changed\nat any time, or D"`},
		{long + "a" + long, long + long, `1|"…` + context + "a" + context + `…"|"…` + context + context + `…"`},
		{"absent", `{"a":1}`, `||{"a":1}`},
		{"", "absent", `|""|`},
		{"\xff\x00", "text", `|(2 bytes)|"text"`},
	} {
		var got []string
		for _, c := range difference.Between(bytesOf(tc[0]), bytesOf(tc[1])) {
			got = append(got, c.Place+"|"+c.Before+"|"+c.After)
		}
		require.Equal(t, tc[2], strings.Join(got, "; "))
	}
}

func FuzzChangesAreBoundedText(f *testing.F) {
	f.Add(`[]`, "["+strings.Repeat("1,", 500)+"1]")
	f.Add("é è", strings.Repeat("ê", 5000))
	f.Add(`[{"id":1,"a":[1,"x y"]}]`, `[2,{"id":1,"a":["x z"]}]`)
	f.Fuzz(func(t *testing.T, a, b string) {
		changes := difference.Between([]byte(a), []byte(b))
		require.LessOrEqual(t, len(changes), difference.MaxChanges)
		for _, c := range changes {
			require.True(t, utf8.ValidString(c.Place+c.Before+c.After))
			require.Less(t, len(c.Before+c.After), 2500)
		}
		require.Empty(t, difference.Between([]byte(a), []byte(a)))
	})
}

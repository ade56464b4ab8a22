package typing_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/internal/typing"
	"github.com/kvnode/kvnode/internal/base/format/yjsfield"
)

// update is one of Yjs that inserts "a".
const update = `"0123456789abcdef":"AQHL4sbJBQAEAQABYQA="`

func TestOnlyDifferencesThatLoseNothingAreTyping(t *testing.T) {
	rules := typing.Parse(`{"/note":["prose","delete-wins"], "/n":"sum", "/at":"max", "/cards":"id:id", "/cards/*/text":"prose",
		"/code":"text", "/asked":["prose","manual"], "/whole":"newest", "/whole/text":"prose"}`)
	require.True(t, rules.HasProse)
	const document = `{"note":"note","n":10,"at":"2030","cards":[{"id":7,"text":"card"}],"title":"plan","pos":[1,2],` +
		`"code":"x=1","asked":"why","whole":{"text":"all"},"body":{` + update + `},"names":{"aaaaaaaaaaaaaaaa":"anna"}}`
	for change, want := range map[[2]string]bool{
		{"", ""}:                true,
		{`:"note"`, `:"notes"`}: true,
		{`:"note"`, `:"notes","note~":"5f0c91d2.0.5.0123abcd"`}: true,
		{`:"note"`, `:"notes","note~":"data"`}:                  false,
		{"10", "-1"}:                                            true,
		{"2030", "2031"}:                                        true,
		{`"card"`, `"cart"`}:                                    true,
		{update, update + `,"fedcba9876543210":"AAEB"`}:         true,
		{update, ""}:                                            true,
		{`:"note"`, `:null`}:                                    false,
		{`"note":"note",`, ""}:                                  false,
		{"10", `"ten"`}:                                         false,
		{`"id":7`, `"id":8`}:                                    false,
		{"plan", "plans"}:                                       false,
		{"[1,2]", "[3,2]"}:                                      false,
		{"[1,2]", "[1,2,3]"}:                                    false,
		{"x=1", "x=2"}:                                          false,
		{"why", "how"}:                                          false,
		{"all", "ball"}:                                         false,
		{"YQA=", "YgA="}:                                        false,
		{update, update + `,"title":"a"`}:                       false,
		{`"aaaaaaaaaaaaaaaa":"anna"`, ""}:                       false,
		{"}}", "}"}:                                             false,
	} {
		edited := []byte(strings.Replace(document, change[0], change[1], 1))
		require.Equal(t, want, rules.IsOnlyDifference([]byte(document), edited), change)
		require.Equal(t, want, rules.IsOnlyDifference(edited, []byte(document)), change)
	}
	require.True(t, yjsfield.IsIn([]byte(document)))
	require.False(t, yjsfield.IsIn([]byte(strings.Replace(document, update, "", 1))))
}

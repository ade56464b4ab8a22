package issuer_test

import (
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/users/issuer"
)

func template(t *testing.T, text string) issuer.Template {
	t.Helper()
	parsed, err := issuer.ParseTemplate(text)
	require.NoError(t, err)
	return parsed
}

func TestTemplatesThatCouldMixUsersUpAreRefused(t *testing.T) {
	t.Parallel()
	for text, advice := range map[string]string{
		"{sub}": "table's name", "t_{sub}:a/": "table's name", "{https://example.com/a}:b/": "table's name",
		"t:{sub}": "separator", "t:{sub}-x/": "separator", "t:{sub}%/": "separator", "t:{a}{b}/": "separator",
		"t:{sub/": "braces", "t:sub}/": "braces", "t:{}/": "braces", "t:{ sub }/": "braces", "t:{{sub}}/": "braces", "t:{a}/{a}/": "twice",
	} {
		_, err := issuer.ParseTemplate(text)
		require.ErrorContains(t, err, advice, text)
	}
}

func TestAClaimMayNotSpellAnotherTemplate(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		a, b              string
		isRefused, shares bool
	}{
		{a: "t:{sub}/", b: "t:team/{teams}/", isRefused: true},
		{a: "t:{sub}/", b: "t:public/", isRefused: true},
		{a: "t:u{sub}/", b: "t:user/{x}/", isRefused: true},
		{a: "t:a/{x}/{sub}/", b: "t:a/{y}/shared/", isRefused: true},
		{a: "t*:{sub}/", b: "t1:public/", isRefused: true},
		{a: "t*:{sub}/", b: "*1:public/", isRefused: true},
		{a: "t:{sub}/", b: "u:public/"},
		{a: "a*:{sub}/", b: "b*:public/"},
		{a: "t:{sub}/", b: "t:@public/"},
		{a: "t:{sub}/", b: "t"},
		{a: "t:user/{sub}/", b: "t:team/{teams}/"},
		{a: "t:team/", b: "t:team/{teams}/"},
		{a: "t:team/{member_of}/", b: "t:team/{admin_of}/rules/", shares: true},
	} {
		a, b := template(t, c.a), template(t, c.b)
		require.Equal(t, c.isRefused, a.Check(b) != nil, c)
		require.Equal(t, c.isRefused, b.Check(a) != nil, c)
		require.Equal(t, c.shares, a.SharesKeysWith(b), c)
	}
}

func TestClaimsExpandToPrefixes(t *testing.T) {
	t.Parallel()
	token := parse(t, sign(t, ecKey(t), nil, `"teams": [7, "a b", 7, 1.5, null, "", true, ["x"], 9007199254740993], "empty": [], "lone": "\ud800",
		"app": {"org": "x"}, "https://example.com/app": {"roles": ["r"]}, "https://example.com/team": "y"`))
	for text, want := range map[string]string{
		"t":                                    "t",
		"t:{teams}/":                           "t:7/ t:9007199254740993/ t:a%20b/",
		"t:{app.org}/{sub}:":                   "t:x/anna:",
		"t:{https://example.com/team}/":        "t:y/",
		"t:{https://example.com/app.roles}/":   "t:r/",
		"t:{empty}/":                           "",
		"t:{lone}/":                            "",
		"t:{app}/":                             "",
		"t:{sub}/{missing}/":                   "",
		"t:{https://example.com/app.missing}/": "",
	} {
		grants, isTruncated := template(t, text).Expand(token)
		require.False(t, isTruncated)
		require.Equal(t, want, strings.Join(grants, " "), text)
	}
}

func TestCombinationsOfClaimsAreBounded(t *testing.T) {
	t.Parallel()
	var numbers []string
	for i := range 500 {
		numbers = append(numbers, strconv.Itoa(i))
	}
	list := "[" + strings.Join(numbers, ",") + "]"
	grants, isTruncated := template(t, "t:{a}/{b}/{c}/").Expand(parse(t, sign(t, ecKey(t), nil, `"a":`+list+`,"b":`+list+`,"c":`+list)))
	require.True(t, isTruncated)
	require.Len(t, grants, issuer.MaxPrefixes)
}

func FuzzPrefixesOfDifferentClaimsAreDisjoint(f *testing.F) {
	for _, other := range []string{"a/b", "a%2Fb", "..", "a/", "A", "a\x00", "ä"} {
		f.Add("a", other)
		f.Add("a/b", other)
	}
	f.Fuzz(func(t *testing.T, a, b string) {
		require.Equal(t, a == b, strings.HasPrefix(issuer.Encode(b)+"/", issuer.Encode(a)+"/"))
	})
}

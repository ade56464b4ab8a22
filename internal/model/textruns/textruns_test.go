package textruns_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/model/textruns"
)

const (
	run    = "5f0c91d2.0.2.0123abcd"
	config = `{"/*":"prose","/title":"lines","/note":"delete-wins","/cards/*/text":["prose","own"]}`
)

func withRuns(text string) []byte { return []byte(strings.ReplaceAll(text, "RUNS", run+" ~"+run)) }

func TestStripRemovesRuns(t *testing.T) {
	for value, want := range map[string]string{
		`{"note":"a","note~":"RUNS"}`:                              `{"note":"a"}`,
		`{ "b~":"RUNS" , "a~":"RUNS", "a":"", "n":-1e3, "b":"" }`:  `{ "a":"", "n":-1e3, "b":"" }`,
		`{"a":"","a~":"RUNS","b~":"RUNS","b":"","c":[true,{}]}`:    `{"a":"","b":"","c":[true,{}]}`,
		"\ufeff" + `{"\u00e9":"a","é\u007E":"RUNS"}`:               "\ufeff" + `{"\u00e9":"a"}`,
		`{"cards":[null,{"text":"\"}","text~":"RUNS"}],"n":"a~"}`:  `{"cards":[null,{"text":"\"}"}],"n":"a~"}`,
		`{"a":"","a~":"RUNS","a~~":"RUNS"}`:                        `{"a":"","a~~":"RUNS"}`,
		`{"a":"","a~":"` + strings.Repeat("RUNS ", 511) + `RUNS"}`: `{"a":""}`,
	} {
		require.Equal(t, string(withRuns(want)), string(textruns.Parse(config).Strip(withRuns(value))))
	}
}

func TestNothingElseIsHidden(t *testing.T) {
	for _, value := range []string{
		`{"title":"a","title~":"RUNS"}`, `{"deep":{"note":"a","note~":"RUNS"}}`, `{"note~":"RUNS"}`, `{"note":1,"note~":"RUNS"}`,
		`{"note":"a","note~":"secret"}`, `{"note":"a","note~":"RUNS secret"}`, `{"note":"a","note~":""}`, `{"note":"a","note~":["RUNS"]}`,
		`{"note":"a","note~":"RUNS "}`, `{"note":"a","note~":"RUNS\n"}`, `{"note":"a","note~":"5f0c91d2.00.2.0123abcd"}`,
		`{"note":"a","note~":"5f0c91d2.0.0.0123abcd"}`, `{"note":"a","note~":"5f0c91d2.0.12345678.0123abcd"}`,
		`{"note":"a","note~":"secret","note~":"RUNS"}`, `{"note":"a","note":1,"note~":"RUNS"}`, `{"note":"a","note~":"RUNS"`,
		`{"a":"","a~":"` + strings.Repeat("RUNS ", 512) + run + `"}`,
	} {
		require.Equal(t, string(withRuns(value)), string(textruns.Parse(config).Strip(withRuns(value))))
	}
	value := withRuns(`{"note":"a","note~":"RUNS"}`)
	require.Equal(t, value, textruns.Parse("").Strip(value))
}

func TestRestoreFindsAStringByItsText(t *testing.T) {
	earlier := withRuns(`[{"text":"é","text~":"RUNS"},{"text":"b","text~":"RUNS"}]`)
	got := textruns.Parse(config).At("/cards").Restore([]byte(`[{"text":"c"},{"text":"\u00e9","other":"é"}]`), earlier)
	require.Equal(t, string(withRuns(`[{"text":"c"},{"text":"\u00e9","text~":"RUNS","other":"é"}]`)), string(got))
}

func TestOrphansAreRemoved(t *testing.T) {
	got := textruns.WithoutOrphans(withRuns(`[{"a~":"RUNS"},{"a":null,"a~":"RUNS","b":"","b~":"RUNS","c~":"data"}]`))
	require.Equal(t, string(withRuns(`[{},{"a":null,"b":"","b~":"RUNS","c~":"data"}]`)), string(got))
}

func FuzzStripLeavesJSON(f *testing.F) {
	f.Add(withRuns(`{"b~":"RUNS","a":"","a~":"RUNS","b":"","c":[{"d":"","d~":"RUNS"},1.5e3,null]}`))
	f.Fuzz(func(t *testing.T, value []byte) {
		stripped := textruns.Strip(value)
		require.Equal(t, json.Valid(value), json.Valid(stripped))
		require.Equal(t, stripped, textruns.Strip(stripped))
	})
}

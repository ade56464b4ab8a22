package cli_test

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/model/kinds"
)

func TestTheFlagsThatTheHelpGivesForAKindCreateIt(t *testing.T) {
	t.Parallel()
	node, err := kvnode.Open(t.Context(), kvnode.Config{Name: "a", HTTP: "127.0.0.1:0", Route: "127.0.0.1:0"})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, node.Close(context.Background())) })
	require.NoError(t, node.AwaitReady(t.Context()))
	do := func(line string) string {
		out, errOut, code := run(t, withAddr(strings.Fields(line), node.HTTPAddr()))
		require.Zero(t, code, "%s: %s", line, errOut)
		return out
	}
	help, typed := do("table create --help"), strings.NewReplacer("(no flag)", "", "GRACE", "15s", "NUMBER", "1", "MIN..MAX", "1..2")
	for kind := range strings.FieldsSeq("eventual local owned content redis strong strong-redis bag sharded") {
		flags := regexp.MustCompile(`(?m)^     ` + kind + `  +(.*)$`).FindStringSubmatch(help)
		require.NotNil(t, flags, kind)
		name := "of-" + kind
		create := "table create " + name + " " + typed.Replace(flags[1])
		rest := ": kind " + kind + ", storage memory\nsee all its options with 'kvnode table info " + name + "'\n"
		require.Equal(t, "table "+name+" created"+rest, do(create))
		require.Equal(t, "table "+name+" already existed"+rest, do(create))
		require.Regexp(t, `^table +`+name+`\nkind +`+kind+`\n`, do("table info "+name))
		require.Regexp(t, `(?s)^TABLE +KIND .*\n`+name+` +`+kind+` `, do("table ls"))
	}
}

func TestHelpOfCreateGroupsTheFlagsByKind(t *testing.T) {
	t.Parallel()
	help, _, _ := run(t, strings.Fields("table create --help"))
	headingOf, heading := map[string]string{}, ""
	for _, m := range regexp.MustCompile(`(?m)^ (For .*)$|^   --([a-z-]+)`).FindAllStringSubmatch(help, -1) {
		if m[1] != "" {
			heading = m[1]
		}
		headingOf[m[2]] = heading
	}
	for _, option := range kinds.Options() {
		require.Contains(t, headingOf, option.Flag())
	}
	for flag, want := range map[string]string{
		"consistency": "", "ack": "", "help": "", "merge": "For eventual tables", "evict": "For eventual tables",
		"local": "For local tables", "owned": "For owned tables", "copies": "For content tables",
		"watch-previous": "For strong tables", "shard-load": "For sharded tables",
	} {
		require.Equal(t, want, headingOf[flag], flag)
	}
}

func TestKindIsShownAlthoughAReleasedNodeSendsNone(t *testing.T) {
	t.Parallel()
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_, _ = w.Write([]byte(`{"tables":[{"name":"tags","options":{"type":"bag","ack":"quorum","consistency":"strong"}}]}`))
	}))
	t.Cleanup(node.Close)

	out, errOut, code := run(t, []string{"table", "ls", "--addr", node.URL})
	require.Zero(t, code, errOut)
	require.Regexp(t, `\ntags +bag +bag +quorum +- `, out)

	out, _, _ = run(t, []string{"table", "ls", "--addr", node.URL, "--output", "json"})
	var tables []struct{ Kind string }
	require.NoError(t, json.Unmarshal([]byte(out), &tables))
	require.Equal(t, []struct{ Kind string }{{"bag"}}, tables)
}

package cli_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/cli"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
)

// completionsOf returns what completion prints for a line, without the descriptions.
func completionsOf(t *testing.T, line string) string {
	t.Helper()
	out, errOut, code := run(t, strings.Split("__complete "+line, " "))
	require.Zero(t, code)
	require.Empty(t, errOut)
	return strings.Join(strings.Fields(regexp.MustCompile(`\t.*`).ReplaceAllString(out, "")), " ")
}

func TestCompletionOffersValidCandidates(t *testing.T) {
	t.Parallel()
	addr := startExampleNode(t)
	for line, want := range map[string]string{
		"ta": "table", "help ta": "table", "table c": "create clear copy", "help get ": "", "nosuch ": "",
		"get ": "carts media sessions", "get carts ": "", "get --siblings s": "sessions", "get -- --s": "",
		"put --if-a": "--if-absent", "get --out": "--output", "start --dia": "", "conflict ls --ke": "--key",
		"put --ack ": "local one quorum all remote", "put --ack=q": "quorum", "put t k ": "", "put t --from ": "file",
		"--key ": "file", "conflict ls --key ": "", "conflict ls --table c": "carts", "start --data ": "directory",
		"backup ": "file verify ls", "backup f carts s": "sessions", "conflict show c": "carts",
		"plugin activate carts ne": "next", "table create t --handler set-": "set-union", "cluster forget b c": "c",
		"completion ": "bash zsh fish", "plugin new --lang r": "rust", "plugin new --kind f": "function", "--user app get ": "",
	} {
		require.Equal(t, want, completionsOf(t, "--timeout 0 --addr "+addr+" "+line), line)
	}
}

func TestTheValuesThatCompletionOffersAreThoseOfTheHelp(t *testing.T) {
	testsize.SkipUnderRace(t)
	t.Parallel()
	seen := 0
	for _, command := range cli.Commands() {
		out, _, _ := run(t, append(strings.Fields(command), "--help"))
		for _, flag := range regexp.MustCompile(`(?m)^   (--[a-z-]+) (?:LEVEL|WHERE|STORAGE|ACTION|TYPE|POLICY|MODE|FORMAT) (.*)`).FindAllStringSubmatch(unwrapped(out), -1) {
			values := strings.Fields(completionsOf(t, strings.TrimSpace(command+" "+flag[1]+"=")))
			require.NotEmpty(t, values, flag[0])
			for _, value := range values {
				require.Regexp(t, `\b`+value+`\b`, flag[2])
				seen++
			}
		}
	}
	require.NotZero(t, seen)
}

func TestCompletionGivesUpOnASilentNodeAndOffersNoCode(t *testing.T) {
	t.Parallel()
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/v1/tables" {
			<-r.Context().Done()
		}
		_, _ = io.WriteString(w, `{"tables":[{"name":"$(true)"},{"name":"a\nb"},{"name":"--yes"},{"name":"\u001b[2J"},{"name":"plain"}]}`)
	}))
	defer node.Close()
	require.Equal(t, "plain", completionsOf(t, "--timeout 0 --addr "+node.URL+" get "))
	require.Empty(t, completionsOf(t, "--addr "+node.URL+" cluster forget "))
}

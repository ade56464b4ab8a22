package cli_test

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// unruly would clear the screen in two ways, reverse a line, overwrite it, and start a new one.
const (
	hostileText  = "\x1b[2J\u009b2J\u202e\x7f\r\nFORGED"
	unrulyInJSON = `\u001b[2J\u009b2J\u202e\u007f\r\nFORGED`
)

func requireHarmless(t *testing.T, text, where string) {
	t.Helper()
	require.Empty(t, regexp.MustCompile(`[^\PC\n]|\nFORGED`).FindString(text), "%s: %+q", where, text)
}

// hostileNode is a node that appends hostileText to all names, keys, values and messages.
func hostileNode(t *testing.T) string {
	t.Helper()
	texts := regexp.MustCompile(`("(?:name|key|value|table|plugin|handler|node|cluster|http|reason|message|dot|context|state|merger)": ?"(?:[^"\\]|\\.)*)"`)
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: startExampleNode(t)})
	proxy.ModifyResponse = func(r *http.Response) error {
		body, err := io.ReadAll(r.Body)
		r.Header.Del("Content-Length")
		r.Body = io.NopCloser(bytes.NewReader(texts.ReplaceAll(body, []byte(`${1}`+unrulyInJSON+`"`))))
		return err
	}
	mux := http.NewServeMux()
	mux.Handle("/", proxy)
	for path, answer := range map[string]string{
		"/v1/logs":               `{"text":"#","level":"#","table":"#","key":"#","node":"#"}`,
		"/v1/tables/carts/watch": `{}` + "\n" + `{"type":"put","entry":{"key":"#","value":"#"}}`,
	} {
		mux.HandleFunc(path, func(w http.ResponseWriter, _ *http.Request) {
			_, _ = io.WriteString(w, strings.ReplaceAll(answer, "#", unrulyInJSON)+"\n")
		})
	}
	node := httptest.NewServer(mux)
	t.Cleanup(node.Close)
	return node.URL
}

func TestNodeResponsesAreEscapedInEveryCommand(t *testing.T) {
	t.Parallel()
	for _, command := range []string{
		"get carts alice --siblings", "get carts nosuch", "get nosuch k", "match carts", "watch carts --count 1", "incr carts alice",
		"get carts alice nosuch", "scan carts --limit 1", "scan carts --keys-only", "explain carts alice", "del nosuch --match * --yes", "del carts --match *",
		"table ls", "table info carts", "table create new", "table alter carts --ack one",
		"plugin ls", "plugin show carts", "plugin logs", "plugin activate carts next", "plugin shadow carts", "plugin rollback carts", "plugin disable carts",
		"conflict ls", "conflict show 3f", "conflict export", "conflict replay 3f", "conflict resolve 3f --value v",
		"cluster members", "cluster status", "cluster health", "cluster forget nosuch",
	} {
		t.Run(command, func(t *testing.T) {
			t.Parallel()
			addr, all := hostileNode(t), new(strings.Builder)
			for _, format := range []string{"json", "table"} {
				out, errOut, _ := run(t, append(strings.Fields(command), "--addr", addr, "--output", format))
				requireHarmless(t, out+errOut, format)
				all.WriteString(out + errOut)
			}
			require.Contains(t, all.String(), "FORGED")
		})
	}
}

func TestArgumentsAreEscapedInMessages(t *testing.T) {
	t.Parallel()
	addr := startExampleNode(t)
	for _, args := range [][]string{{hostileText}, {"--" + hostileText}, {"put", hostileText, "--from", "-"}, {"restore", hostileText}, {"get", "carts", hostileText}} {
		out, errOut, _ := run(t, append(args, "--addr", addr))
		requireHarmless(t, out+errOut, args[0])
		require.Contains(t, errOut, "FORGED")
	}
	_, errOut, _ := run(t, []string{"put", "t\n" + `{"code":"forged"}`, "--from", "-", "--output", "json", "--addr", addr})
	for line := range strings.Lines(errOut) {
		require.Regexp(t, `^{"note":`, line)
	}
}

func TestFileContentIsEscapedInOfflineCommands(t *testing.T) {
	t.Parallel()
	const text = `"` + unrulyInJSON + `"`
	for _, args := range [][]string{
		{"config", "show", "--config", configWith(t, text+": a")},
		{"config", "show", "--config", configWith(t, "name: "+text)},
		{"config", "show", "--data", hostileText},
		{"user", "add", "a", "--users", hostileText},
		{"user", "ls", "--users", configWith(t, "users: [{name: a, certificate: true, admin: ['*'], read: ["+text+"]}]")},
		{"cert", "create-node", "a", "--dir", hostileText},
	} {
		for _, format := range []string{"json", "table"} {
			out, errOut, _ := run(t, append(args, "--output", format))
			requireHarmless(t, out+errOut, args[0])
			require.Contains(t, out+errOut, "FORGED")
		}
	}
}

func TestExportsAreTerminalSafeAndLossless(t *testing.T) {
	t.Parallel()
	addr, file := hostileNode(t), filepath.Join(t.TempDir(), "conflicts.json")
	_, errOut, code := run(t, []string{"conflict", "export", "-o", file, "--addr", addr})
	require.Zero(t, code, errOut)
	written, err := os.ReadFile(file)
	require.NoError(t, err)
	matched, _, _ := run(t, []string{"match", "carts", "--output", "json", "--addr", addr})
	for _, text := range []string{string(written), "[" + matched + "]"} {
		requireHarmless(t, text, "export")
		var entries []struct{ Key string }
		require.NoError(t, json.Unmarshal([]byte(text), &entries))
		require.Equal(t, "alice"+hostileText, entries[0].Key)
	}
}

func TestSuggestedCommandQuotesItsDirectory(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	_, errOut, code := run(t, []string{"plugin", "new", "h", filepath.Join(dir, "it's $HOME"), "--lang", "wat"})
	require.Zero(t, code, errOut)
	require.Contains(t, errOut, "cd '"+filepath.Join(dir, "it")+`'\''s $HOME' && `)
}

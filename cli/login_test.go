package cli_test

import (
	"crypto/tls"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/certs"
	"github.com/kvnode/kvnode/rest"
)

// echoLogin answers with one table, which is named after the login of the request.
func echoLogin(w http.ResponseWriter, r *http.Request) {
	login := r.Header.Get("Authorization")
	if user, password, ok := r.BasicAuth(); ok {
		login = user + ":" + password
	}
	_, _ = fmt.Fprintf(w, `{"tables":[{"name":%q}]}`, "<"+login+">")
}

func tellingLogin(t *testing.T) string {
	t.Helper()
	node := httptest.NewServer(http.HandlerFunc(echoLogin))
	t.Cleanup(node.Close)
	return node.URL
}

// attempt is a command line, optionally preceded by environment variables, and its expected result.
type attempt struct {
	line string
	code int
	want string
}

// check also verifies that no message contains the secret, which is "sesame".
func (a attempt) check(t *testing.T) {
	t.Helper()
	args := strings.Fields(a.line)
	for ; strings.HasPrefix(args[0], "KVNODE_"); args = args[1:] {
		name, value, _ := strings.Cut(args[0], "=")
		t.Setenv(name, value)
	}
	out, errOut, code := run(t, args)
	require.Equal(t, a.code, code, errOut)
	require.Contains(t, out+errOut, a.want)
	require.NotContains(t, strings.Replace(out, a.want, "", 1)+errOut, "sesame")
}

// chdirWithFiles changes to a temporary directory with these files.
func chdirWithFiles(t *testing.T, files map[string]string) {
	t.Helper()
	t.Chdir(t.TempDir())
	for name, text := range files {
		require.NoError(t, os.WriteFile(name, []byte(text), 0o600))
	}
}

func TestALoginComesFromFlagsFilesOrTheEnvironment(t *testing.T) {
	addr := tellingLogin(t)
	t.Setenv("KVNODE_ADDR", addr)
	chdirWithFiles(t, map[string]string{
		"plain": "open sesame\n \n", "notepad": "\ufeffsesame\r\n", "powershell": "\xff\xfeo\x00k\x00\r\x00\n\x00",
		"spaced": " open sesame \n", "empty": "\n", "two": "sesame\nsesame\n", "large": strings.Repeat("sesame", 20_000),
	})
	for _, a := range []attempt{
		{"KVNODE_USER= KVNODE_TOKEN= table ls", 0, "<>"},
		{"KVNODE_TOKEN=sesame table ls", 0, "<Bearer sesame>"},
		{"KVNODE_TOKEN_FILE=powershell table ls", 0, "<Bearer ok>"},
		{"KVNODE_USER=app KVNODE_TOKEN=other table ls --token-file notepad", 0, "<Bearer sesame>"},
		{"KVNODE_USER=app KVNODE_PASSWORD=sesame table ls", 0, "<app:sesame>"},
		{"KVNODE_TOKEN=other KVNODE_PASSWORD=other table ls --user app --password-file plain", 0, "<app:open sesame>"},
		{"table ls --user app --password-file spaced", rest.ExitError, "ends with a space"},
		{"table ls --addr " + strings.Replace(addr, "//", "//app:sesame@", 1), 0, "<app:sesame>"},
		{"KVNODE_ADDR=http://app:sesame@localhost KVNODE_USER=app:sesame KVNODE_TOKEN=sesame --help", 0, "KVNODE_TOKEN"},
		{"KVNODE_USER=app KVNODE_TOKEN=sesame table ls", rest.ExitUsage, "both a user and an access token"},
		{"table ls --user app", rest.ExitUsage, "set KVNODE_PASSWORD"},
		{"table ls --user app:sesame", rest.ExitUsage, "only the name"},
		{"table ls --password=sesame", rest.ExitUsage, "--password-file"},
		{"table ls --password-file plain", rest.ExitUsage, "needs --user"},
		{"table ls --token-file spaced", rest.ExitUsage, "one word"},
		{"table ls --token-file sesame", rest.ExitError, "the file given by --token-file"},
		{"table ls --token-file empty", rest.ExitError, "is empty"},
		{"table ls --token-file two", rest.ExitError, "several lines"},
		{"table ls --token-file large", rest.ExitError, "more than 64 KiB"},
		{"KVNODE_KEY=-----BEGIN-sesame table ls --cert plain", rest.ExitUsage, "take a file name"},
	} {
		t.Run(a.line, a.check)
	}
}

func TestARefusedLoginSaysWhatToDo(t *testing.T) {
	t.Parallel()
	for code, want := range map[string]string{"unauthenticated": "next: log in with --user", "forbidden": "next: ask an admin"} {
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			http.Error(w, `{"code":"`+code+`"}`, http.StatusForbidden)
		}))
		attempt{"get t k --addr " + node.URL, rest.ExitDenied, want}.check(t)
		node.Close()
	}
}

func TestFirstRespondingAddressIsUsed(t *testing.T) {
	dying := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
	defer dying.Close()
	bad, good := dying.URL, startExampleNode(t)
	for _, a := range []attempt{
		{"incr carts n --addr " + bad + "," + good, 0, "1"},
		{"--addr " + good + " incr carts n --addr " + bad, 0, "2"},
		{"KVNODE_ADDR=" + bad + "," + good + ", incr carts n", 0, "3"},
		{"KVNODE_ADDR=" + good + " incr carts n --addr " + bad, rest.ExitUnavailable, bad},
		{"table ls --addr " + good + ",ftp://a", rest.ExitUsage, `--addr: address "ftp://a"`},
		{"KVNODE_ADDR=" + good + " table ls --addr=", rest.ExitUsage, "--addr: there is no address"},
	} {
		t.Run(a.line, a.check)
	}
}

// startTLSNode returns the address of a node that serves TLS and verifies client certificates.
func startTLSNode(t *testing.T, file string) string {
	t.Helper()
	source, err := certs.Open(certs.Files{Cert: file, Key: file, CA: "ca"}, nil)
	require.NoError(t, err)
	node := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		for _, shown := range r.TLS.PeerCertificates {
			r.Header.Set("Authorization", shown.Subject.CommonName)
		}
		echoLogin(w, r)
	}))
	node.Listener, node.Config.ErrorLog = tls.NewListener(node.Listener, source.Server()), log.New(io.Discard, "", 0)
	node.Start()
	t.Cleanup(node.Close)
	return node.Listener.Addr().String()
}

func TestCertificatesAreUsedAndMistakesWithThemSayWhatToDo(t *testing.T) {
	later := time.Now().Add(time.Hour)
	ca, err := certs.NewCA("ours", later)
	require.NoError(t, err)
	other, err := certs.NewCA("theirs", later)
	require.NoError(t, err)
	both := func(pair certs.Pair, err error) string {
		require.NoError(t, err)
		return string(pair.Cert) + string(pair.Key)
	}
	chdirWithFiles(t, map[string]string{
		"ca": string(ca.Cert), "other": string(other.Cert), "app": both(ca.Client("app", later)), "foreign": both(other.Client("app", later)),
		"node": both(ca.Node("a", []string{"127.0.0.1"}, later)), "expired": both(ca.Node("a", []string{"127.0.0.1"}, time.Now().Add(-time.Minute))),
	})
	t.Setenv("KVNODE_ADDR", startTLSNode(t, "node"))
	for _, a := range []attempt{
		{"table ls --cacert ca", 0, "<>"},
		{"table ls --cacert ca --cert app --key app", 0, "<app>"},
		{"KVNODE_TOKEN=sesame table ls --cacert ca --cert app --key app", 0, "KVNODE_TOKEN takes precedence"},
		{"KVNODE_CACERT=ca KVNODE_CERT=app KVNODE_KEY=app table ls", 0, "<app>"},
		{"--key app conflict ls --cacert ca --cert app --key alice --output json", 0, ""},
		{"conflict ls --cacert ca --cert app --key app", rest.ExitUsage, "put --key FILE before the command"},
		{"table ls --key app", rest.ExitUsage, "needs --cert"},
		{"table ls", rest.ExitError, "next: start the address with https://"},
		{"table drop carts", rest.ExitError, "next: start the address with https://"},
		{"bench", rest.ExitError, "next: start the address with https://"},
		{"table ls --cacert ca --addr " + startExampleNode(t), rest.ExitUnavailable, "next: the node does not use TLS"},
		{"table ls --cacert other", rest.ExitUnavailable, "next: give the CA"},
		{"table ls --cacert ca --addr " + startTLSNode(t, "app"), rest.ExitUnavailable, "next: use a name from the node's certificate"},
		{"table ls --cacert ca --addr " + startTLSNode(t, "expired"), rest.ExitUnavailable, "next: check this machine's clock"},
		{"table ls --cacert ca --cert foreign --key foreign", rest.ExitUnavailable, "next: give a valid certificate"},
	} {
		t.Run(a.line, a.check)
	}
}

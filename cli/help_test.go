package cli_test

import (
	"bytes"
	"compress/gzip"
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/cli"
	"github.com/kvnode/kvnode/internal/dev/resttest"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/server/httpserver"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/plugins/examples"
	"github.com/kvnode/kvnode/rest"
)

// unwrapped joins the lines of a page that were broken to fit it.
func unwrapped(page string) string {
	return regexp.MustCompile(`( \\)?\n {4,}`).ReplaceAllString(page, " ")
}

func TestTheHelpOfEveryCommandFits80Columns(t *testing.T) {
	testsize.SkipUnderRace(t)
	t.Parallel()
	fits := regexp.MustCompile(`^\PC{0,80}$`)
	for _, command := range cli.Commands() {
		out, _, code := run(t, append(strings.Fields(command), "--help"))
		require.Zero(t, code)
		require.Contains(t, out, strings.TrimSpace("kvnode "+command)+" - ")
		for line := range strings.SplitSeq(out, "\n") {
			require.Regexp(t, fits, line, command)
		}
	}
}

func TestTheHelpOfEveryCommandEndsInTwoWorkingExamples(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "carts.jsonl"), []byte(`{"key":"k","value":"v"}`), 0o600))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "carts.wasm"), examples.Union(), 0o600))
	var backup bytes.Buffer
	other := resttest.New(t)
	_, err := other.CreateTable(t.Context(), "carts", kv.TableOptions{})
	require.NoError(t, err)
	require.NoError(t, other.Backup(t.Context(), &backup))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "carts.kvnode"), backup.Bytes(), 0o600))
	for _, name := range []string{"carts.json", "fixtures.json"} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(`{"key":"k","versions":[{"value":"a"},{"value":"b"}]}`), 0o600))
	}
	for _, command := range cli.Commands() {
		t.Run("kvnode "+command, func(t *testing.T) {
			if command == "torture" { // package torturecmd runs its workers under the race detector
				testsize.SkipUnderRace(t)
			}
			t.Parallel()
			out, _, code := run(t, append(strings.Fields(command), "--help"))
			require.Zero(t, code)
			_, tail, ok := strings.Cut(unwrapped(out), "EXAMPLES:\n")
			require.True(t, ok, out)
			examples := strings.Split(strings.TrimSpace(tail), "\n")
			require.Len(t, examples, 2)
			for _, example := range examples {
				words := strings.Fields(strings.ReplaceAll(testsize.Pick(shortened(example), example), "'", ""))
				require.Equal(t, "kvnode", words[0])
				if isForScripts(words) {
					continue
				}
				for i, word := range words {
					if strings.HasPrefix(word, "carts.") {
						words[i] = filepath.Join(dir, word)
					}
				}
				if command == "torture" {
					words = append(words, "--seed", "1")
				}
				_, errOut, code := run(t, withAddr(words[1:], startExampleNode(t)))
				require.Zero(t, code, "%s: %s", example, errOut)
			}
		})
	}
}

// shortened makes the slow examples do less work.
func shortened(example string) string {
	switch example {
	case "kvnode plugin bench carts.wasm":
		return example + " --time 10ms"
	case "kvnode plugin check carts.wasm":
		return example + " --runs 5"
	}
	return strings.NewReplacer("--time 1s", "--time 200ms", "--seeds 20", "--seeds 1", "--real --nodes 3 --minutes 0.1", "--nodes 3 --seeds 1").Replace(example)
}

// isForScripts reports whether an example runs forever or needs its own directory. Scripts test those.
func isForScripts(words []string) bool {
	line := strings.Join(words, " ") + " "
	return slices.ContainsFunc([]string{"start", "backup ls", "cluster health", "demo", "watch", "plugin new", "plugin build", "user", "space", "cert", "txn", "call", "query", "lock", "pending", "redis", "edit", "history", "undo", "trash", "edits", "conflict restore", "table copy", "table index", "table transform", "table shards", "cluster voters", "cluster recover", "cluster adopt"}, func(command string) bool {
		return strings.HasPrefix(line, "kvnode "+command+" ")
	})
}

// withAddr adds --addr to a command line, before any "--".
func withAddr(words []string, addr string) []string {
	end := slices.Index(words, "--")
	if end < 0 {
		end = len(words)
	}
	return slices.Insert(slices.Clone(words), end, "--addr", addr)
}

// run runs the command line in this process.
func run(t *testing.T, args []string) (out, errOut string, code int) {
	t.Helper()
	var stdout, stderr bytes.Buffer
	code = cli.Run(t.Context(), append([]string{"kvnode"}, args...), strings.NewReader(""), &stdout, &stderr)
	return stdout.String(), stderr.String(), code
}

// localAckStore accepts every acknowledgement level, although it is a single node.
type localAckStore struct{ chunklessStore }

func (s localAckStore) Put(ctx context.Context, table string, kvs []kv.KV, o kv.WriteOptions) (kv.Written, error) {
	o.Ack = kv.AckLocal
	return s.Store.Put(ctx, table, kvs, o)
}

func (s localAckStore) Delete(ctx context.Context, table string, keys []string, o kv.WriteOptions) (kv.Written, error) {
	o.Ack = kv.AckLocal
	return s.Store.Delete(ctx, table, keys, o)
}

// startExampleNode returns the address of a node that has the data that the examples use.
func startExampleNode(t *testing.T) string {
	t.Helper()
	store := resttest.New(t)
	for _, table := range []string{"carts", "sessions", "media"} {
		_, err := store.CreateTable(t.Context(), table, optionsOf(table))
		require.NoError(t, err)
	}
	require.NoError(t, writeSiblings(t.Context(), store, "carts", "alice", []string{"1", "2"}))
	_, err := store.InstallPlugin(t.Context(), "carts", []byte("\x00asm"), kv.Limits{})
	require.NoError(t, err)
	_, err = store.InstallPlugin(t.Context(), "old", []byte("\x00asm\x00"), kv.Limits{})
	require.NoError(t, err)
	_, err = store.InstallPlugin(t.Context(), "next", []byte("\x00asm\x01"), kv.Limits{})
	require.NoError(t, err)
	for _, plugin := range []string{"next", "carts"} { // one to roll back to, and one to be active
		_, err = store.Activate(t.Context(), "carts", plugin)
		require.NoError(t, err)
	}
	_, err = store.ActivateShadow(t.Context(), "carts", "next")
	require.NoError(t, err)
	store.AddMember(kv.Member{Name: "b"})
	store.AddMember(kv.Member{Name: "c"})
	for _, id := range []string{"3f2a0011", "7b100022"} {
		store.AddConflict(kv.Conflict{
			ID: id, Table: "carts", Key: "alice", State: kv.Kept, Open: true, Versions: []kv.Version{{Value: []byte("1"), Stamp: 1}, {Value: []byte("2"), Stamp: 2}},
		})
	}
	server, err := httpserver.NewServer(httpserver.Config{Store: localAckStore{chunklessStore{Store: store}}})
	require.NoError(t, err)
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	served := make(chan error, 1)
	go func() { served <- server.Serve(listener) }()
	t.Cleanup(func() {
		require.NoError(t, server.Close(context.Background()))
		require.NoError(t, <-served)
	})
	return listener.Addr().String()
}

func optionsOf(table string) kv.TableOptions {
	if table == "sessions" {
		return kv.TableOptions{Type: kv.OrderedSet, Ack: kv.AckOne, Unresolved: kv.LWW}
	}
	return kv.TableOptions{}
}

func TestHelpShowsEachDefaultOnceAndNoPlaceholderZero(t *testing.T) {
	testsize.SkipUnderRace(t)
	t.Parallel()
	for _, command := range cli.Commands() {
		out, _, code := run(t, append(strings.Fields(command), "--help"))
		require.Zero(t, code)
		require.NotContains(t, out, "(default: 0", command)
		require.NotContains(t, out, "(default: false)", command)
		for line := range strings.Lines(unwrapped(out)) {
			require.LessOrEqual(t, strings.Count(line, "default"), 1, line)
		}
	}
}

func TestGzipBombIsRejected(t *testing.T) {
	testsize.SkipUnderRace(t)
	t.Parallel()
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	_, err := w.Write(append([]byte("\x00asm"), make([]byte, kv.MaxModuleBytes)...))
	require.NoError(t, err)
	require.NoError(t, w.Close())
	file := filepath.Join(t.TempDir(), "bomb.wasm.gz")
	require.NoError(t, os.WriteFile(file, packed.Bytes(), 0o600))
	for _, command := range []string{"plugin install h", "plugin test", "plugin check", "plugin bench", "conflict replay 3f --module"} {
		_, errOut, code := run(t, append(strings.Fields(command), file, "--addr", startExampleNode(t)))
		require.Equal(t, 1, code, command)
		require.Contains(t, errOut, "a module has at most 16 MiB", command)
	}
}

func TestAKeyThatTheHandlerDeletesIsShownByItsSiblings(t *testing.T) {
	t.Parallel()
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, `{"key":"k","deleted":true,"state":"resolved"}`) // an error fails the command
	}))
	defer node.Close()
	_, errOut, code := run(t, []string{"get", "carts", "k", "--addr", node.URL})
	require.Equal(t, rest.ExitNotFound, code)
	require.Contains(t, errOut, "the handler decided to delete it\n  next: see its versions with 'kvnode get carts k --siblings'\n")
}

func TestConfirmationsAreObjectsInJSON(t *testing.T) {
	t.Parallel()
	for command, want := range map[string]string{
		"table clear sessions": `{"table": "sessions", "cleared": true, "absent": ["b", "c"]}`,
		"plugin rm old@1":      `{"plugin": "old@1", "removed": true}`,
		"cluster forget b":     `{"member": "b", "forgotten": true}`,
		"table drop carts":     `{"table": "carts", "dropped": true, "absent": ["b", "c"]}`,
	} {
		out, errOut, code := run(t, append(strings.Fields(command), "--output", "json", "--addr", startExampleNode(t)))
		require.Zero(t, code, errOut)
		require.JSONEq(t, want, out)
		require.Empty(t, errOut, "it is said once")
	}
}

func TestSeveralMembersAreForgottenByOneCommand(t *testing.T) {
	t.Parallel()
	addr := startExampleNode(t)
	_, errOut, code := run(t, []string{"cluster", "forget", "b", "c", "--addr", addr})
	require.Zero(t, code, errOut)
	require.Equal(t, "member b forgotten\nmember c forgotten\n", errOut)
	_, errOut, code = run(t, []string{"cluster", "forget", "c", "--addr", addr})
	require.Equal(t, rest.ExitNotFound, code)
	require.Contains(t, errOut, `forget "c": no such member`)
	_, errOut, code = run(t, []string{"cluster", "forget", "", "--addr", addr})
	require.Equal(t, rest.ExitUsage, code)
	require.Contains(t, errOut, "bad node name")
}

func TestHelpOfListsDescribesTheirJSON(t *testing.T) {
	t.Parallel()
	for command, want := range map[string]string{
		"table ls": "one array", "plugin ls": "one array", "plugin show": "one array", "conflict ls": "one array", "cluster members": "one array",
		"plugin logs": "one object per line", "watch": "one object per line", "match": "each line is an entry",
	} {
		out, _, code := run(t, append(strings.Fields(command), "--help"))
		require.Zero(t, code)
		out = strings.Join(strings.Fields(out), " ")
		require.Contains(t, out, want, command)
		require.Equal(t, 1, strings.Count(out, "With --output json"), command)
	}
}

func TestMissingFileFailsInEveryCommand(t *testing.T) {
	t.Parallel()
	addr := startExampleNode(t)
	module := filepath.Join(t.TempDir(), "union.wasm")
	require.NoError(t, os.WriteFile(module, examples.Union(), 0o600))
	for _, command := range []string{
		"plugin test nosuch", "plugin check nosuch", "plugin bench nosuch", "plugin install h nosuch", "plugin build nosuch", "put carts --from nosuch", "restore nosuch", "backup verify nosuch", "backup nosuch/file", "plugin export carts nosuch/file",
		"conflict resolve 3f --file nosuch", "conflict replay --table carts --module nosuch", "conflict export -o nosuch/file",
		"plugin test " + module + " --fixtures nosuch", "plugin check " + module + " --recorded nosuch", "plugin install h " + module + " --check nosuch",
	} {
		_, errOut, code := run(t, append(strings.Fields(command), "--addr", addr))
		require.Equal(t, rest.ExitError, code, command)
		require.Contains(t, errOut, "nosuch", command)
	}
}

func TestRestoreReportsExpiredKeys(t *testing.T) {
	t.Parallel()
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"tables":[{"name":"carts"},{"name":"sessions","expired":2}]}`) // an error fails the command
	}))
	defer node.Close()
	_, errOut, code := run(t, []string{"restore", "-", "--addr", node.URL})
	require.Zero(t, code, errOut)
	require.Equal(t, "skipped in sessions: 2 keys that had expired\n", errOut)
}

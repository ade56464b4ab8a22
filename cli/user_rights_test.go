package cli_test

import (
	"bytes"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"iter"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/cli"
	"github.com/kvnode/kvnode/internal/dev/resttest"
	"github.com/kvnode/kvnode/internal/dev/test/issuertest"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/server/httpserver"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

var rewrite = flag.Bool("rewrite", false, "regenerate the tables of docs/generated/rights.md")

// TestWhoMayDoWhat tries every route and every command as every kind of user. Each try must succeed
// or be refused, and none may show the table payroll to a user who may not read it.
func TestWhoMayDoWhat(t *testing.T) {
	testsize.SkipUnderRace(t)
	t.Parallel()
	tr := newTrial(t)
	tables := tr.table(t, "command", commandTries(t, tr)) + tr.table(t, "route", routeTries(t, tr))
	const separator = "<!-- generated -->\n"
	path := filepath.Join("..", "docs", "generated", "rights.md")
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	prose, written, _ := strings.Cut(string(text), separator)
	if *rewrite {
		require.NoError(t, os.WriteFile(path, []byte(prose+separator+tables), 0o600))
		return
	}
	require.Equal(t, written, tables, "if that is meant, run this test with -rewrite")
}

// candidate is a user with certain rights: one column of the tables.
type candidate struct{ title, rights, token, tokenFile string }

// try performs one operation as a user, and returns its outcome as an exit code.
type try func(ctx context.Context, node *httptest.Server, who candidate) (code int, said string)

type trial struct {
	candidates []candidate
	guard      *access.Guard
	backup     bytes.Buffer
}

func newTrial(t *testing.T) *trial {
	t.Helper()
	tr := &trial{candidates: []candidate{
		{title: "no login"},
		{title: "metrics", rights: "metrics: true"},
		{title: "admin `other`", rights: "admin: [other]"},
	}}
	for _, pattern := range []string{"carts", "*"} {
		for _, role := range access.Roles() {
			tr.candidates = append(tr.candidates, candidate{title: fmt.Sprintf("%s `%s`", role, pattern), rights: fmt.Sprintf("%s: [%q]", role, pattern)})
		}
	}
	users := []byte("users:\n")
	for i := 1; i < len(tr.candidates); i++ {
		token, hash := access.NewToken()
		tr.candidates[i].token, tr.candidates[i].tokenFile = token, fileWith(t, token)
		users = fmt.Appendf(users, "- {name: u%d, tokens: [%q], %s}\n", i, hash, tr.candidates[i].rights)
	}
	app := issuertest.New(t)
	token := app.Token(t, "anna", nil)
	tr.candidates = slices.Insert(tr.candidates, 3, candidate{title: "end user, write `carts`", token: token, tokenFile: fileWith(t, token)})
	var err error
	tr.guard, err = access.Open(fileWith(t, string(users)+app.Section("write: [carts], limits: {requests_per_second: 100000, cpu_percent: 100000}")))
	require.NoError(t, err)
	require.NoError(t, resttest.New(t).Backup(t.Context(), &tr.backup))
	return tr
}

func fileWith(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func (tr *trial) table(t *testing.T, title string, tries map[string]try) string {
	t.Helper()
	head := []string{title}
	for _, who := range tr.candidates {
		head = append(head, who.title)
	}
	lines := []string{"", "| " + strings.Join(head, " | ") + " |", strings.Repeat("|---", len(head)) + "|"}
	byPath := func(name string) string { return strings.TrimLeft(name, "ABCDEFGHIJKLMNOPQRSTUVWXYZ") + " " + name }
	for _, name := range slices.SortedFunc(maps.Keys(tries), func(a, b string) int { return strings.Compare(byPath(a), byPath(b)) }) {
		t.Run(name, func(t *testing.T) {
			lines = append(lines, "| `"+name+"` | "+strings.Join(tr.row(t, tries[name]), " | ")+" |")
		})
	}
	return strings.Join(lines, "\n") + "\n"
}

// row reuses a node until an operation succeeds on it, which also shows that refused ones removed
// nothing.
func (tr *trial) row(t *testing.T, do try) (cells []string) {
	t.Helper()
	var (
		store *resttest.Store
		node  *httptest.Server
		shown []bool
	)
	for _, who := range tr.candidates {
		if node == nil {
			store, node = tr.serve(t)
		}
		ctx, cancel := context.WithCancel(t.Context())
		go func(store *resttest.Store) { // stop a watch once it has started
			_ = store.AwaitWatchers(ctx, 1)
			cancel()
		}(store)
		code, said := do(ctx, node, who)
		if ctx.Err() != nil || code == rest.ExitDone {
			code, node = rest.ExitDone, nil
		}
		cancel()
		cell, ok := map[int]string{rest.ExitDone: "yes", rest.ExitDenied: "-", rest.ExitNotFound: "hidden"}[code]
		require.True(t, ok, "%s: %s", who.title, said)
		if !strings.Contains(who.rights, "*") {
			require.NotContains(t, said, "payroll", who.title)
		}
		cells, shown = append(cells, cell), append(shown, strings.Contains(said, "payroll"))
	}
	require.Equal(t, "yes", cells[len(cells)-1])
	for i := range cells {
		if cells[i] == "yes" && !shown[i] && shown[len(shown)-1] {
			cells[i] = "own"
		}
	}
	return cells
}

// serve returns a node at which all tries can succeed.
func (tr *trial) serve(t *testing.T) (*resttest.Store, *httptest.Server) {
	t.Helper()
	store, ctx := resttest.New(t), t.Context()
	must := func(_ any, err error) { require.NoError(t, err) }
	for _, plugin := range []string{"old", "next", "merge"} {
		must(store.InstallPlugin(ctx, plugin, []byte("\x00asm"+plugin), kv.Limits{}))
	}
	must(store.CreateTable(ctx, "empty", kv.TableOptions{}))
	for i, table := range []string{"carts", "payroll"} {
		must(store.CreateTable(ctx, table, kv.TableOptions{}))
		must(store.Put(ctx, table, []kv.KV{{Key: "k", Value: []byte("1")}}, kv.WriteOptions{}))
		must(store.Activate(ctx, table, "next"))
		must(store.Activate(ctx, table, "merge"))
		must(store.ActivateShadow(ctx, table, "next"))
		store.AddConflict(kv.Conflict{
			ID: fmt.Sprint("c", i), Table: table, Key: "k", State: kv.Kept, Open: true, Versions: []kv.Version{{Value: []byte(table), Stamp: 1}, {Value: []byte("2"), Stamp: 2}},
			Details: []kv.Overlap{{Call: 1}},
		})
		store.Say(kv.LogLine{Level: "info", Text: table})
	}
	server, err := httpserver.NewServer(httpserver.Config{
		Store: stubbedStore{chunklessStore{Store: store}}, Users: tr.guard, Metrics: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}),
		ReplayModule: func(context.Context, []byte, kv.Limits, []kv.Conflict) ([]kv.Replayed, error) { return nil, nil },
	})
	require.NoError(t, err)
	node := httptest.NewServer(server)
	t.Cleanup(func() {
		node.Close()
		require.NoError(t, server.Close(context.Background()))
	})
	return store, node
}

// stubbedStore has a member to forget, and is a healthy cluster until then.
type stubbedStore struct{ chunklessStore }

func (f stubbedStore) Forget(ctx context.Context, member string) error {
	f.AddMember(kv.Member{Name: member})
	return f.Store.Forget(ctx, member)
}

// WatchSince lets AwaitWatchers see a resumable watch, which the command line opens if it has a token file.
func (f stubbedStore) WatchSince(ctx context.Context, table string, p kv.Pattern, since string) (iter.Seq2[kv.Change, error], error) {
	changes, err := f.Store.WatchSince(ctx, table, p, since)
	if err == nil {
		f.Watch(ctx, table, p) // it counts until ctx is done
	}
	return changes, err
}

func (f stubbedStore) Erase(ctx context.Context, table string, keys []string, o kv.WriteOptions) (kv.Written, error) {
	return f.Delete(ctx, table, keys, o)
}

func (f stubbedStore) ErasePrefix(ctx context.Context, table, prefix string, o kv.WriteOptions) (int, error) {
	_, err := f.Delete(ctx, table, []string{prefix}, o)
	return 1, err
}

func (f stubbedStore) EraseTable(ctx context.Context, name string) error {
	return f.ClearTable(ctx, name)
}

func (stubbedStore) History(context.Context, string, string, kv.HistoryQuery) (kv.HistoryPage, error) {
	return kv.HistoryPage{}, nil
}

func (stubbedStore) Revision(context.Context, string, string, string) (kv.Revision, error) {
	return kv.Revision{}, nil
}

func (stubbedStore) GoBack(context.Context, string, string, kv.VersionQuery) (changed bool, _ error) {
	return true, nil
}

func (stubbedStore) RestoreEdit(context.Context, kv.OverlapReport) (changed bool, _ error) {
	return true, nil
}

func (stubbedStore) OverlapReports(context.Context, kv.Person) ([]kv.OverlapReport, error) {
	return []kv.OverlapReport{{Table: "carts", Key: "k", Place: []byte("[]"), Outcome: kv.OverlapLost}}, nil
}

func (stubbedStore) Undo(context.Context, string, string, string) (kv.Undone, error) {
	return kv.Undone{}, nil
}

func (stubbedStore) UndoAll(context.Context, string, kv.UndoQuery) (kv.UndoPage, error) {
	return kv.UndoPage{}, nil
}

func (stubbedStore) Trash(context.Context, string, kv.TrashQuery) (kv.TrashPage, error) {
	return kv.TrashPage{}, nil
}

func (stubbedStore) Edits(context.Context, string, kv.EditFeedQuery) (kv.EditFeedPage, error) {
	return kv.EditFeedPage{}, nil
}

func (stubbedStore) Voters(context.Context) (kv.Voters, error) { return kv.Voters{}, nil }

func (stubbedStore) SetVoters(context.Context, []string) error { return nil }

func (stubbedStore) Recover(context.Context, []string) (kv.Recovery, error) {
	return kv.Recovery{}, nil
}

func (stubbedStore) Adopt(context.Context) ([]kv.RestoredTable, error) { return nil, nil }

func (stubbedStore) CallCommand(context.Context, string, kv.FunctionCall, kv.WriteOptions) (kv.FunctionResult, error) {
	return kv.FunctionResult{}, nil
}

func (stubbedStore) CallQuery(context.Context, string, kv.FunctionCall) (kv.FunctionResult, error) {
	return kv.FunctionResult{}, nil
}

func (stubbedStore) Remove(context.Context, string, string, []byte, kv.WriteOptions) (kv.Removal, error) {
	return kv.Removal{Removed: true}, nil
}

func (stubbedStore) AddIndex(context.Context, string, kv.Index) (kv.Job, error) {
	return kv.Job{State: kv.JobDone}, nil
}

func (stubbedStore) DropIndex(context.Context, string, string) error { return nil }

func (stubbedStore) Shards(context.Context, string) ([]kv.Shard, error) { return nil, nil }

func (stubbedStore) SplitShard(context.Context, string, string) error { return nil }

func (stubbedStore) MergeShard(context.Context, string, string) error { return nil }

func (stubbedStore) Transform(context.Context, string, kv.Transform) (kv.Job, error) {
	return kv.Job{State: kv.JobDone}, nil
}

func (stubbedStore) CancelTransform(context.Context, string) error { return nil }

// Txn lets every transaction succeed that the server has let through. It returns one entry: the
// value that the first step puts, or else a lock.
func (stubbedStore) Txn(_ context.Context, t kv.Txn) (kv.TxnResult, error) {
	value := []byte(`{"kvnode_lock":"id","token":"1"}`)
	if len(t.Then) > 0 && t.Then[0].Op == kv.OpPut {
		value = t.Then[0].Value
	}
	e := kv.Entry{Key: "k", Value: value, Context: "1", State: kv.Single, Siblings: []kv.Version{{Value: value}}}
	return kv.TxnResult{Succeeded: true, Entries: []kv.Entry{e}}, nil
}

func (f stubbedStore) Converse(ctx context.Context, body func(kv.TxnPart) error) (uint64, error) {
	return 0, body(func(t kv.Txn) (kv.TxnResult, error) { return f.Txn(ctx, t) })
}

// serveTo answers a request of a candidate.
func serveTo(ctx context.Context, node *httptest.Server, who candidate, method, target, body string) *httptest.ResponseRecorder {
	w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, method, target, strings.NewReader(body))
	if who.token != "" {
		r.Header.Set("Authorization", "Bearer "+who.token)
	}
	node.Config.Handler.ServeHTTP(w, r)
	return w
}

// sessionOf begins a session, and returns its ID, or an arbitrary one if the user may not.
func sessionOf(ctx context.Context, node *httptest.Server, who candidate) string {
	answer := struct{ Session string }{"none"}
	_ = json.NewDecoder(serveTo(ctx, node, who, http.MethodPost, "/v1/txn/sessions?timeout_ms=60000", "").Body).Decode(&answer)
	return answer.Session
}

func TestSessionBelongsToTheUserWhoBeganIt(t *testing.T) {
	t.Parallel()
	tr := newTrial(t)
	_, node := tr.serve(t)
	owner, admin := tr.candidates[2], tr.candidates[len(tr.candidates)-1]
	session := "/v1/txn/sessions/" + sessionOf(t.Context(), node, owner)
	require.Equal(t, http.StatusGatewayTimeout, serveTo(t.Context(), node, admin, http.MethodPost, session+"/commit", "").Code)
	serveTo(t.Context(), node, admin, http.MethodDelete, session, "")
	require.Equal(t, http.StatusOK, serveTo(t.Context(), node, owner, http.MethodPost, session+"/commit", "").Code)
}

func TestTransactionNeedsRightsOnAllItsTables(t *testing.T) {
	t.Parallel()
	tr := newTrial(t)
	_, node := tr.serve(t)
	who := tr.candidates[slices.IndexFunc(tr.candidates, func(c candidate) bool { return c.title == "write `carts`" })]
	for words, want := range map[string]int{
		"if carts k min 1 del carts k else get carts k":   rest.ExitDone,
		"if payroll k min 1 del carts k":                  rest.ExitDenied,
		"del carts k get payroll k":                       rest.ExitDenied,
		"if carts k min 1 del carts k else del payroll k": rest.ExitDenied,
	} {
		_, errOut, code := run(t, append(strings.Fields("txn "+words), "--addr", node.URL, "--token-file", who.tokenFile))
		require.Equal(t, want, code, "%s: %s", words, errOut)
	}
}

func commandTries(t *testing.T, tr *trial) map[string]try {
	t.Helper()
	operands := map[string]string{
		"put": "carts k v", "get": "carts k", "del": "carts k", "del --match": "k* carts --yes", "incr": "carts k", "expire": "carts k 1h", "persist": "carts k",
		"match": "carts *", "scan": "carts", "watch": "carts", "explain": "carts k", "txn": "put carts k v", "txn get": "carts k",
		"call": "carts next k", "query": "carts next k", "history": "carts k", "undo": "carts k c0c0", "trash": "carts", "edits": "carts",
		"table create": "carts", "table ls": "", "table info": "carts", "table alter": "carts --ack one", "table clear": "carts", "table drop": "carts",
		"del --erase": "carts k", "table clear --erase": "carts",
		"del --value": "v carts k", "table index add": "carts f --no-wait", "table index ls": "carts", "table index drop": "carts f", "table transform": "carts next --no-wait",
		"plugin install": "new " + fileWith(t, "\x00asm\x01\x00\x00\x00"), "plugin ls": "", "plugin show": "merge", "plugin rm": "old", "plugin export": "merge -",
		"plugin activate": "carts next", "plugin shadow": "carts", "plugin logs": "", "plugin rollback": "carts", "plugin disable": "carts",
		"conflict ls": "", "conflict reports": "", "conflict restore": "carts k", "conflict show": "c0", "conflict resolve": "c0 --value 2", "conflict settle": "carts --all", "conflict replay": "--table carts", "conflict export": "",
		"cluster members": "", "cluster status": "", "cluster health": "", "cluster forget": "b", "cluster voters": "", "cluster voters NODE": "",
		"cluster recover": "", "cluster adopt": "", "cluster accept": "", "cluster replicas": "", "cluster sites": "", "table wait": "carts", "table copy": "carts empty",
		"table shards": "carts", "table shards carts split": "k", "table shards carts merge": "k",
		"content status": "", "content check": "carts", "content keys": "carts 00",
		"edit": "carts k -- kvnode version", "lock": "carts k -- kvnode version", "lock show": "carts k",
		"bench": "--keys 1 --time 1ms", "whoami": "",
		"backup": "-", "backup FILE carts": "", "restore": fileWith(t, tr.backup.String()),
	}
	const asksNoNode = `^(|table( index)?|plugin( (new|build|test|check|bench))?|conflict|content|cluster|backup (verify|ls)|(start|redis|demo|torture|config|user|cert|completion|version)\b.*)$`
	for _, command := range cli.Commands() {
		needsRealNode := strings.HasPrefix(command, "pending") || strings.HasPrefix(command, "space") // internal/dev/test/systemtest checks their rights
		if _, ok := operands[command]; !ok && !needsRealNode {
			require.Regexp(t, asksNoNode, command, "a command that asks a node needs its operands here")
		}
	}
	tries := map[string]try{}
	for command, more := range operands {
		tries[command] = func(ctx context.Context, node *httptest.Server, who candidate) (int, string) {
			args := strings.Fields("kvnode --output json --addr " + node.URL + " " + strings.Replace(command, "FILE", "-", 1) + " " + more)
			if who.token != "" {
				args = slices.Insert(args, 1, "--token-file", who.tokenFile)
			}
			var out, errOut bytes.Buffer
			code := cli.Run(ctx, args, strings.NewReader(""), &out, &errOut)
			return code, out.String() + errOut.String()
		}
	}
	return tries
}

func routeTries(t *testing.T, tr *trial) map[string]try {
	t.Helper()
	const keys, plugin, call = `{"keys":[{"key":"k"}]}`, `{"plugin":"next"}`, `{"plugin":"next","keys":["k"]}`
	bodies := map[string]string{
		"alterTable": `{"ack":"one"}`, "putEntries": `{"entries":[{"key":"k","value":"v"}]}`, "getEntries": keys, "deleteEntries": keys, "eraseEntries": keys, "settle": keys,
		"activate": plugin, "activateShadow": plugin, "installPlugin": "\x00asm", "restore": tr.backup.String(), "replay": `{"id":"c0"}`, "resolveConflict": `{"pick":1}`,
		"txn": `{"then":[{"op":"del","table":"carts","key":"k"}]}`, "setVoters": `{"nodes":["a"]}`, "callCommand": call, "callQuery": call,
		"transform": plugin, "checkRules": `{"handler_config":"{}"}`, "backupIncrement": "\xa0", "reportBackup": `{"destination":"d"}`,
	}
	bodies["restoreEdit"] = `{"key":"k","place":[],"loser":{"value":{}}}`
	bodies["dismissOverlapReports"] = `{"overlaps":[{"id":"AAAAAAAAAAAAAAAAAAAAAA","order":1}]}`
	bodies["playInSession"] = bodies["txn"]
	queries := map[string]string{"expire": "?key=k&ttl=1h", "erasePrefix": "?prefix=k", "forgetBackup": "?destination=d"}
	for _, id := range []string{"getKeyByQuery", "putKeyByQuery", "deleteKeyByQuery", "incr", "persist", "explain", "deleteMatching", "remove", "splitShard", "mergeShard", "history", "revision", "undo", "goBack"} {
		queries[id] = "?key=k"
	}
	tries := map[string]try{}
	for path, item := range readSpecification(t).Paths {
		isForReplicas := strings.HasPrefix(path, "/v1/feed") || strings.HasPrefix(path, "/v1/pending") || strings.HasPrefix(path, "/v1/push")
		isOfSpaces := strings.HasPrefix(path, "/v1/spaces") || strings.HasPrefix(path, "/v1/users")
		if isForReplicas || isOfSpaces || path == "/" || path == "/{key}" { // these need a real node; internal/dev/test/systemtest checks their rights
			continue
		}
		for method, o := range item.operations() {
			name := "merge"
			if method == http.MethodDelete {
				name = "old"
			}
			target := strings.NewReplacer("{table}", "carts", "{key}", "k", "{field}", "city", "{id}", "c0", "{profile}", "goroutine", "{name}", name).Replace(path) + queries[o.ID]
			tries[method+" "+path] = func(ctx context.Context, node *httptest.Server, who candidate) (int, string) {
				own := target
				if before, after, ok := strings.Cut(target, "{session}"); ok {
					own = before + sessionOf(ctx, node, who) + after
				}
				w := serveTo(ctx, node, who, method, own, bodies[o.ID])
				if code, ok := map[int]int{200: rest.ExitDone, 204: rest.ExitDone, 401: rest.ExitDenied, 403: rest.ExitDenied, 404: rest.ExitNotFound}[w.Code]; ok {
					return code, w.Body.String()
				}
				return rest.ExitError, w.Body.String()
			}
		}
	}
	return tries
}

func TestAMisspeltNameIsNotCorrectedToOneThatTheUserMayNotRead(t *testing.T) {
	t.Parallel()
	tr := newTrial(t)
	store, node := tr.serve(t)
	_, err := store.CreateTable(t.Context(), "others", kv.TableOptions{})
	require.NoError(t, err)
	for who, isTold := range map[candidate]bool{tr.candidates[2]: false, tr.candidates[len(tr.candidates)-1]: true} {
		_, errOut, code := run(t, []string{"get", "other", "k", "--addr", node.URL, "--token-file", who.tokenFile})
		require.Equal(t, rest.ExitNotFound, code, errOut)
		require.Equal(t, isTold, strings.Contains(errOut, "others"), errOut)
	}
}

func (stubbedStore) ReportBackup(context.Context, kv.BackupReport) error { return nil }

func (stubbedStore) ForgetBackup(context.Context, string) error { return nil }

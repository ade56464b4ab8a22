package cli_test

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/cli"
	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/internal/dev/resttest"
	"github.com/kvnode/kvnode/internal/dev/test/nodetest"
	"github.com/kvnode/kvnode/internal/dev/test/porttest"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/dev/test/transporttest"
	"github.com/kvnode/kvnode/internal/server/httpserver"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// scriptTimeout bounds what a script's own commands wait for.
const scriptTimeout = time.Minute

func TestMain(m *testing.M) {
	if err := flag.Set("test.parallel", testsize.Pick("6", "4")); err != nil { // the tests mostly wait for nodes
		panic(err)
	}
	transporttest.KeepIdleConnections()
	testscript.Main(m, map[string]func(){"kvnode": cli.Main})
}

// TestScripts runs testdata/script. Besides testscript's own commands a script has:
//
//	$EXAMPLES, $MODULES, $SAVED  the folders of the examples, of the modules for tests, and of files as people save them
//	$KVNODE_ADDR                 an address that refuses connections, until the script starts a node
//	[full]                       a condition that is true with KVNODE_FULL_TESTS=1
//	[race]                       a condition that is true under the race detector
//	fakenode                     serve a fake standalone node, and connect to it from now on
//	node NAME [JOIN-NAME]        run a real node, joined to an earlier one, and connect to it from now on
//	node --disk NAME             run one that keeps its tables on disk
//	node --users FILE NAME       run one with these users, and the secret in the file cluster.secret
//	ask NAME                     connect to that node from now on; $ROUTE is its route address
//	exits CODE kvnode ARG...     run a command that must end with the exit code
//	fake ready|unready           say whether the fake node is ready
//	fake fail CODE|nothing       let every call of the fake node fail with the error of that code
//	fake siblings TABLE KEY V... write concurrent values to the fake node
//	fake conflict                put a conflict into the journal of the fake node
//	fake `judged` VERDICT        put a conflict with two versions and this verdict into the journal of the fake node
//	fake says SHA LEVEL TEXT     let a handler of the fake node print a line
//	fake disable TABLE           disable the handler of a table of the fake node
//	fake watched N               wait until the fake node has N watches
//	fake document FILE VALUE     check that the file is one JSON value, equal to the given one
func TestScripts(t *testing.T) {
	t.Parallel()
	cache, err := exec.CommandContext(t.Context(), "go", "env", "GOCACHE").Output()
	require.NoError(t, err)
	nowhere := porttest.Reserve(t)
	testscript.Run(t, testscript.Params{
		Dir:                 filepath.Join("..", "testdata", "script"),
		RequireExplicitExec: true,
		RequireUniqueNames:  true,
		Setup: func(env *testscript.Env) error {
			for name, dir := range map[string]string{"EXAMPLES": "../plugins/examples", "MODULES": "../testdata/modules", "SAVED": "../testdata/saved"} {
				path, err := filepath.Abs(filepath.FromSlash(dir))
				if err != nil {
					return err
				}
				env.Setenv(name, path)
			}
			env.Values[scriptStateKey{}] = &scriptState{nodes: map[string]*kvnode.Node{}}
			env.Setenv("KVNODE_ADDR", nowhere)
			env.Setenv("GORACE", "atexit_sleep_ms=0")
			env.Setenv("GOCACHE", strings.TrimSpace(string(cache)))
			env.Setenv("GOGC", "400") // most commands then end before their first collection
			return nil
		},
		Condition: func(name string) (bool, error) {
			switch name {
			case "full":
				return testsize.Pick(false, true), nil
			case "race":
				return testsize.UnderRace(true, false), nil
			}
			return false, fmt.Errorf("unknown condition %q", name)
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			"fakenode": fakeNode, "node": realNode, "ask": ask, "exits": exits, "fake": fake, "capture": capture,
		},
	})
}

// scriptState is what a script has started.
type scriptState struct {
	store *resttest.Store
	nodes map[string]*kvnode.Node
}

type scriptStateKey struct{}

func stateOf(ts *testscript.TestScript) *scriptState {
	h, ok := ts.Value(scriptStateKey{}).(*scriptState)
	if !ok {
		ts.Fatalf("the script has no state")
	}
	return h
}

// scriptCleanup adapts a script to helpers that expect Cleanup.
type scriptCleanup struct{ *testscript.TestScript }

func (d scriptCleanup) Cleanup(end func()) { d.Defer(end) }

func fakeNode(ts *testscript.TestScript, _ bool, _ []string) {
	h := stateOf(ts)
	h.store = resttest.New(scriptCleanup{ts})
	server, err := httpserver.NewServer(httpserver.Config{Store: h.store})
	ts.Check(err)
	listener, err := new(net.ListenConfig).Listen(context.Background(), "tcp", "127.0.0.1:0")
	ts.Check(err)
	served := make(chan error, 1)
	go func() { served <- server.Serve(listener) }()
	ts.Defer(func() {
		ctx, cancel := context.WithTimeout(context.Background(), scriptTimeout)
		defer cancel()
		ts.Check(server.Close(ctx))
		ts.Check(<-served)
	})
	ts.Setenv("KVNODE_ADDR", listener.Addr().String())
}

func realNode(ts *testscript.TestScript, _ bool, args []string) {
	h := stateOf(ts)
	config := kvnode.Config{HTTP: "127.0.0.1:0", Route: "127.0.0.1:0", Cluster: ts.Name(), ReadyWait: scriptTimeout}
	if args[0] == "--site" {
		config.Site, args = args[1], args[2:]
	}
	if args[0] == "--users" {
		config.UsersFile, config.ClusterSecretFile = ts.MkAbs(args[1]), ts.MkAbs("cluster.secret")
		args = args[2:]
	}
	if args[0] == "--disk" {
		args = args[1:]
		config.DataDir, config.Storage = ts.MkAbs("data of "+args[0]), kvnode.OnDisk
	}
	config.Name = args[0]
	for _, other := range args[1:] {
		config.Join = append(config.Join, h.nodes[other].RouteAddr())
	}
	ctx, cancel := context.WithTimeout(context.Background(), scriptTimeout)
	defer cancel()
	node, err := kvnode.Open(ctx, config)
	ts.Check(err)
	ts.Defer(func() {
		ctx, cancel := context.WithTimeout(context.Background(), scriptTimeout)
		defer cancel()
		ts.Check(node.Close(ctx))
	})
	ts.Check(node.AwaitReady(ctx))
	for _, other := range args[1:] {
		ts.Check(awaitReadyPeer(ctx, node, other))
		ts.Check(awaitReadyPeer(ctx, h.nodes[other], config.Name))
	}
	h.nodes[config.Name] = node
	ask(ts, false, args)
}

// awaitReadyPeer waits until a node has heard that another one is ready.
func awaitReadyPeer(ctx context.Context, node *kvnode.Node, name string) error {
	for ctx.Err() == nil {
		members, err := node.Members(ctx)
		if err != nil || nodetest.AreReady(members, name) {
			return err
		}
		wait.Sleep(ctx, 10*time.Millisecond)
	}
	return fmt.Errorf("wait for node %s: %w", name, ctx.Err())
}

func ask(ts *testscript.TestScript, _ bool, args []string) {
	h := stateOf(ts)
	ts.Setenv("KVNODE_ADDR", h.nodes[args[0]].HTTPAddr())
	ts.Setenv("ROUTE", h.nodes[args[0]].RouteAddr())
}

func exits(ts *testscript.TestScript, _ bool, args []string) {
	want, err := strconv.Atoi(args[0])
	ts.Check(err)
	got := 0
	if err := ts.Exec(args[1], args[2:]...); err != nil {
		exit, ok := errors.AsType[*exec.ExitError](err)
		if !ok {
			ts.Fatalf("%s", err)
		}
		got = exit.ExitCode()
	}
	if got != want {
		ts.Fatalf("exit code %d, want %d", got, want)
	}
}

func fake(ts *testscript.TestScript, _ bool, args []string) {
	ctx, cancel := context.WithTimeout(context.Background(), scriptTimeout)
	defer cancel()
	store := stateOf(ts).store
	switch args[0] {
	case "ready", "unready":
		store.SetReady(args[0] == "ready", "")
	case "fail":
		store.Fail(errorOf(args[1]))
	case "siblings":
		ts.Check(writeSiblings(ctx, store, args[1], args[2], args[3:]))
	case "conflict":
		store.AddConflict(kv.Conflict{
			ID: "3f2a00112233445566778899", Table: "carts", Key: "alice\x1b[2J", State: kv.Kept, Verdict: "error", Reason: "no such cart",
			Plugin: "carts", Merger: "a", Time: time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC), Open: true,
			Versions: []kv.Version{{Value: []byte("1"), Dot: "a:1"}, {Value: []byte("\xff"), Dot: "b:1"}, {Dot: "c:1", Deleted: true}},
			Base:     &kv.Version{Value: []byte("0"), Dot: "a:0"},
		})
		store.AddConflict(kv.Conflict{ID: "5c0011223344", Table: "carts", Key: "bob", State: kv.Resolved, Verdict: "value"})
	case "judged":
		store.AddConflict(conflictWithVerdict(args[1]))
	case "says":
		store.Say(kv.LogLine{Time: time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC), SHA256: args[1], Level: args[2], Text: args[3]})
	case "disable":
		_, err := store.Disable(ctx, args[1])
		ts.Check(err)
	case "watched":
		n, err := strconv.Atoi(args[1])
		ts.Check(err)
		ts.Check(store.AwaitWatchers(ctx, n))
	case "document":
		checkDocument(ts, ts.ReadFile(args[1]), args[2])
	default:
		ts.Fatalf("unknown: fake %s", args[0])
	}
}

// conflictWithVerdict returns a conflict whose verdict cannot be an expectation, whose handler is
// disabled, or whose three-way merge ended with an error or has not run.
func conflictWithVerdict(verdict string) kv.Conflict {
	c := kv.Conflict{
		Table: "carts", Key: "k", Verdict: verdict, Open: true, Versions: []kv.Version{{Value: []byte("1"), Stamp: 1}, {Value: []byte("2"), Stamp: 2}},
	}
	switch verdict {
	case "trap":
		c.ID, c.State, c.Reason = "e100", kv.Quarantined, "as the fake says"
	case "error":
		c.ID, c.State, c.Reason, c.NumCalls = "e500", kv.Failed, "no such cart", 70
		c.Calls = []kv.MergeCall{{Versions: c.Versions, New: true, Verdict: "error"}}
	case "three-way":
		c.ID, c.State, c.Verdict, c.ThreeWay = "e600", kv.Pending, "", true
	case "policy":
		c.ID, c.State = "e200", kv.Resolved
	case "disabled":
		c.ID, c.State, c.Verdict, c.Reason = "e400", kv.Disabled, "", "disabled by hand"
		c.Recorded = &kv.Outcome{State: kv.Resolved, Verdict: "value", Value: []byte("1,2")}
	default:
		c.ID, c.State = "e300", kv.Pending
	}
	return c
}

func errorOf(code string) error {
	for _, p := range rest.Problems() {
		if p.Code == code {
			return p.Err
		}
	}
	return nil
}

func writeSiblings(ctx context.Context, store *resttest.Store, table, key string, values []string) error {
	e, err := store.Get(ctx, table, key)
	if err != nil && !errors.Is(err, kv.ErrNotFound) {
		return err
	}
	for _, value := range values {
		if _, err := store.Put(ctx, table, []kv.KV{{Key: key, Value: []byte(value)}}, kv.WriteOptions{Context: e.Context}); err != nil {
			return err
		}
	}
	return nil
}

func checkDocument(ts *testscript.TestScript, got, want string) {
	canonical := func(text string) string {
		var v any
		ts.Check(json.NewDecoder(strings.NewReader(text)).Decode(&v))
		raw, err := json.Marshal(v)
		ts.Check(err)
		return string(raw)
	}
	if canonical(got) != canonical(want) {
		ts.Fatalf("got %s, want %s", got, want)
	}
}

// capture NAME PATTERN [FILE] sets a variable to the pattern's first group in the last command's
// stdout, and replaces $NAME in the file.
func capture(ts *testscript.TestScript, _ bool, args []string) {
	found := regexp.MustCompile(args[1]).FindStringSubmatch(ts.ReadFile("stdout"))
	if len(found) < 2 {
		ts.Fatalf("stdout does not match %s", args[1])
	}
	ts.Setenv(args[0], found[1])
	for _, file := range args[2:] {
		ts.Check(os.WriteFile(ts.MkAbs(file), []byte(strings.ReplaceAll(ts.ReadFile(file), "$"+args[0], found[1])), 0o600))
	}
}

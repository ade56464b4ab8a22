package readreplica_test

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/readreplica"
	"github.com/kvnode/kvnode/rest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// fakeCore serves a feed without tables, and passes all other requests to a handler.
type fakeCore struct {
	// frames are sent in the feed that selects tables.
	frames chan feed.Frame
	// urgentSyncs counts the syncs that were requested since the last other request.
	urgentSyncs atomic.Int64
}

// openAtFakeCore returns a replica that is ready.
func openAtFakeCore(t *testing.T, handle func(*fakeCore, http.ResponseWriter)) (*readreplica.Replica, *fakeCore) {
	t.Helper()
	core, mux := &fakeCore{frames: make(chan feed.Frame, 1024)}, http.NewServeMux()
	mux.HandleFunc("POST /v1/feed", core.serveFeed)
	mux.HandleFunc("POST /v1/feed/id/sync", func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		s, _ := feed.DecodeSync(body)
		if s.IsUrgent {
			core.urgentSyncs.Add(1)
		}
		core.frames <- feed.Frame{Answered: s.ID}
	})
	mux.HandleFunc("/healthz", func(http.ResponseWriter, *http.Request) {})
	mux.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) {
		core.urgentSyncs.Store(0)
		handle(core, w)
	})
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	r, err := readreplica.Open(readreplica.Config{Cores: []string{server.URL}, Tables: []string{"selected"}})
	require.NoError(t, err)
	t.Cleanup(r.Close)
	require.NoError(t, r.AwaitReady(t.Context()))
	return r, core
}

func (c *fakeCore) serveFeed(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	frames := c.frames
	if request, _ := feed.DecodeRequest(body); len(request.Tables) == 0 {
		frames = nil
	}
	for f := (feed.Frame{Feed: "id", Cluster: &feed.Cluster{Self: "a", Cores: []feed.Core{{Name: "a", IsReached: true}}}}); ; {
		_, _ = w.Write(f.Append(nil))
		_ = http.NewResponseController(w).Flush()
		select {
		case f = <-frames:
		case <-r.Context().Done():
			return
		}
	}
}

func methodNames[T any]() (names []string) {
	for method := range reflect.TypeFor[T]().Methods() {
		names = append(names, method.Name)
	}
	return names
}

// A method that a client gains has to be given to the replica too, or be listed here.
func TestReplicaHasTheMethodsOfAClient(t *testing.T) {
	t.Parallel()
	own := methodNames[*readreplica.Replica]()
	require.ElementsMatch(t, []string{
		"Addr", "MarkAsReplica", "Relay", "OpenFeed", "OpenFeedEntry", "SyncFeed", "Follow", "ScanEach", "UserName", "WhoAmI", // they are about one client
		"BackupIncrement", "ReportBackup", "ForgetBackup", // they are for the follower of a continuous backup
		"Spaces", "EraseUser", "EndUsers", "ChangeEndUser", // they need the login of an end user or an administrator
		"Adopt", "Recover", "Explain", // they are about one core
		"Backup", "Restore", "ExportPlugin", "Voters", "SetVoters", "AcceptCluster", // they are for operators
		"AwaitJob",                                                  // kv.AwaitJob takes a replica
		"Pending", "AwaitPending", "DiscardPending", "RetryPending", // only a kvnode.Replica can be a device
		"ReleaseHidden", "DiscardHidden", "RecoverLost", "DiscardLost", // likewise
	}, slices.DeleteFunc(methodNames[*rest.Client](), func(name string) bool { return slices.Contains(own, name) }))
}

func TestViewCannotWrite(t *testing.T) {
	require.Equal(t, []string{"Get", "Scan", "Value", "Version"}, methodNames[*readreplica.View]())
}

// A new method counts as a write until it is listed as a read.
func TestEveryWriteSyncsEvenAfterAConflict(t *testing.T) {
	t.Parallel()
	reads := strings.Fields(`AwaitReady AwaitTables Blocks CallQuery CheckContent Close Conflict Conflicts ContentStatus Count Get GetMany HandlerLog
		LockHolder Match Members OpenSibling OpenValue Plugin Plugins ReadReplicaPage ReadReplicas Ready ReadyPeer Replay Scan ScanPage SetLogin Shadow Shards Sites Staleness Status Sync
		Table Tables Value VerifyContent View Watch WatchLock WatchSince History Revision Trash Version OverlapReports`)
	reads = append(reads, "Edits")                 // it syncs only before it returns a page
	reads = append(reads, "DismissOverlapReports") // the copy has no reports
	require.Subset(t, methodNames[*readreplica.Replica](), reads)
	r, core := openAtFakeCore(t, func(_ *fakeCore, w http.ResponseWriter) {
		http.Error(w, `{"code":"conflict","message":"conflict"}`, http.StatusPreconditionFailed)
	})
	samples := map[reflect.Type]any{
		reflect.TypeFor[context.Context](): t.Context(),
		reflect.TypeFor[string]():          "t",
		reflect.TypeFor[io.Reader]():       strings.NewReader("v"),
		reflect.TypeFor[kv.FunctionCall](): kv.FunctionCall{Plugin: "p", Keys: []string{"k"}},
	}
	for method, call := range reflect.ValueOf(r).Methods() {
		if slices.Contains(reads, method.Name) || method.Name == "Modify" { // that writes through Put and Delete
			continue
		}
		args := make([]reflect.Value, call.Type().NumIn())
		for i := range args {
			if args[i] = reflect.Zero(call.Type().In(i)); samples[args[i].Type()] != nil {
				args[i] = reflect.ValueOf(samples[args[i].Type()])
			}
		}
		if call.Type().IsVariadic() {
			args = args[:len(args)-1]
		}
		// On a stalled machine a write may stop waiting before its sync has arrived.
		hasSynced := false
		for attempt := 0; attempt < 5 && !hasSynced; attempt++ {
			core.urgentSyncs.Store(0)
			call.Call(args)
			hasSynced = core.urgentSyncs.Load() > 0
		}
		require.True(t, hasSynced, "%s returns without a sync", method.Name)
	}
}

func TestWriteIsLateIfTheCoreChanges(t *testing.T) {
	t.Parallel()
	var requests atomic.Int64
	r, _ := openAtFakeCore(t, func(core *fakeCore, w http.ResponseWriter) {
		requests.Add(1)
		core.frames <- feed.Frame{Refusal: &feed.RefusalError{Reason: feed.NotReady}}
		_, _ = io.WriteString(w, `{"number":"7"}`)
	})
	counted, err := r.Incr(t.Context(), "selected", "k", 7)
	require.NoError(t, err)
	require.True(t, counted.Late)
	require.EqualValues(t, 7, counted.Number)
	require.EqualValues(t, 1, requests.Load())
}

func TestValueDoesNotAllocate(t *testing.T) {
	testsize.SkipUnderRace(t)
	r, core := openAtFakeCore(t, nil)
	e := kv.Entry{Key: "k", Value: []byte("v"), State: kv.Single, Siblings: []kv.Version{{}}}
	core.frames <- feed.Frame{Sections: []feed.Section{
		{Kind: feed.Begin, Table: "selected"},
		{Kind: feed.FullCopy, Table: "selected"},
		{Kind: feed.CatchUp, Table: "selected", Entries: []kv.Entry{e}},
		{Kind: feed.Synced, Table: "selected"},
	}}
	ctx := t.Context()
	require.NoError(t, r.AwaitTables(ctx, "selected"))
	var value []byte
	require.Zero(t, testing.AllocsPerRun(10_000, func() { value, _ = r.Value(ctx, "selected", "k") }))
	require.Equal(t, e.Value, value)
}

func TestErrorsSayThatTheNodeServesNoFeed(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, `{"code":"no_resource","message":"no such resource"}`, http.StatusNotFound)
	}))
	defer server.Close()
	events := make(chan readreplica.Event, 16)
	r, err := readreplica.Open(readreplica.Config{Cores: []string{server.URL}, Tables: []string{"t"}, OnEvent: func(e readreplica.Event) { events <- e }})
	require.NoError(t, err)
	defer r.Close()
	for e := range events {
		require.Equal(t, readreplica.Disconnected, e.Kind)
		if strings.Contains(e.Err.Error(), "check the address and its path") {
			break
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, readErr := r.Get(ctx, "t", "k")
	_, writeErr := r.Delete(ctx, "t", []string{"k"})
	for _, err := range []error{readErr, writeErr, r.AwaitReady(ctx), r.AwaitTables(ctx, "u"), r.Sync(ctx), r.View(ctx, nil)} {
		require.ErrorIs(t, err, kv.ErrNotReady)
		require.ErrorContains(t, err, "no node serves the feed")
	}
	require.Equal(t, kv.Forever, r.Staleness())
	require.ErrorIs(t, r.AwaitTables(ctx, "t*"), kv.ErrBadTableName)

	r.Close()
	_, readErr = r.Value(ctx, "t", "k")
	_, writeErr = r.Delete(ctx, "t", []string{"k"})
	require.ErrorIs(t, readErr, kv.ErrClosed)
	require.ErrorIs(t, writeErr, kv.ErrClosed)
}

func TestInvalidConfigIsRefused(t *testing.T) {
	t.Parallel()
	cores := []string{"127.0.0.1:22400"}
	for want, cfg := range map[string]readreplica.Config{
		"Cores is empty":    {},
		"has credentials":   {Cores: []string{"http://u:secret@127.0.0.1:22400"}},
		"want host:port":    {Cores: []string{""}},
		"not with both":     {Cores: cores, User: "u", Token: "secret"},
		"is repeated":       {Cores: cores, Tables: []string{"t", "t"}},
		`table pattern "["`: {Cores: cores, Tables: []string{"["}},
		"Name is too long":  {Cores: cores, Name: strings.Repeat("n", 257)},
		"MaxBytes":          {Cores: cores, MaxBytes: -1},
		"MaxStaleness":      {Cores: cores, MaxStaleness: time.Second},
	} {
		_, err := readreplica.Open(cfg)
		require.ErrorContains(t, err, want)
		require.NotContains(t, err.Error(), "secret")
	}
}

func TestPackageLinksNoPartOfANode(t *testing.T) {
	t.Parallel()
	out, err := exec.CommandContext(t.Context(), "go", "list", "-deps", ".").Output()
	require.NoError(t, err)
	require.Contains(t, string(out), "github.com/tidwall/btree")
	for _, heavy := range []string{"github.com/nats-io/", "github.com/tetratelabs/wazero", "github.com/cockroachdb/pebble", "go.etcd.io/raft"} {
		require.NotContains(t, string(out), heavy)
	}
}

func TestACoreWithoutASchemeUsesHTTPSIfAnotherDoes(t *testing.T) {
	t.Parallel()
	other := httptest.NewServer(http.NotFoundHandler())
	defer other.Close()
	core, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer func() { require.NoError(t, core.Close()) }()
	r, err := readreplica.Open(readreplica.Config{Cores: []string{"https://" + other.Listener.Addr().String(), core.Addr().String()}, Token: "sesame"})
	require.NoError(t, err)
	defer r.Close()

	conn, err := core.Accept()
	require.NoError(t, err)
	defer func() { require.NoError(t, conn.Close()) }()
	first, err := io.ReadAll(io.LimitReader(conn, 1))
	require.NoError(t, err)
	const tlsHandshake = 22
	require.Equal(t, []byte{tlsHandshake}, first)
}

package httpserver_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/resttest"
	"github.com/kvnode/kvnode/internal/server/httpserver"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

func TestABackupOverHTTPIsRestoredOverHTTP(t *testing.T) {
	t.Parallel()
	store, addr := table(t)
	module := []byte("\x00asm\x01\xff")
	_, err := store.InstallPlugin(t.Context(), "t", module, kv.Limits{})
	require.NoError(t, err)
	_, err = store.Put(t.Context(), "t", []kv.KV{{Key: "\xff/..", Value: []byte{0, 0xfe}}, {Key: "both", Siblings: []kv.Version{{Value: []byte("1")}, {Value: []byte("2")}}}}, kv.WriteOptions{})
	require.NoError(t, err)
	client := newClient(t, addr)
	var file bytes.Buffer
	require.NoError(t, client.Backup(t.Context(), &file, kv.BackupTables("t"), kv.BackupWait(1500*time.Millisecond)))

	other := resttest.New(t)
	to := newClient(t, start(t, other))
	out, err := to.Restore(t.Context(), bytes.NewReader(file.Bytes()), kv.RestoreTables("t"))
	require.NoError(t, err)
	require.Equal(t, kv.Restored{Tables: []kv.RestoredTable{{Name: "t", Written: 2, Conflicts: 1}}, Plugins: []string{"t@1"}}, out)
	e, err := other.Get(t.Context(), "t", "both")
	require.NoError(t, err)
	require.Len(t, e.Siblings, 2)
	got, err := to.ExportPlugin(t.Context(), "t@1")
	require.NoError(t, err)
	require.Equal(t, module, got)

	_, err = to.Restore(t.Context(), bytes.NewReader(file.Bytes()))
	require.ErrorIs(t, err, kv.ErrNotEmpty)
	out, err = to.Restore(t.Context(), bytes.NewReader(file.Bytes()), kv.RestoreAs(kv.RestoreMerge))
	require.NoError(t, err)
	require.Equal(t, 2, out.Tables[0].Equal)
	_, err = to.Restore(t.Context(), bytes.NewReader(file.Bytes()[:file.Len()-1]), kv.RestoreAs(kv.RestoreReplace))
	require.ErrorIs(t, err, kv.ErrBadBackup)
	require.ErrorIs(t, client.Backup(t.Context(), io.Discard, kv.BackupTables("nosuch")), kv.ErrNoTable)
	_, err = to.ExportPlugin(t.Context(), "nosuch")
	require.ErrorIs(t, err, kv.ErrNoPlugin)
}

func TestBackupAnswersHeadWithoutMakingOne(t *testing.T) {
	t.Parallel()
	_, addr := table(t)
	a := do(t, addr, http.MethodHead, "/v1/backup", "")
	require.Equal(t, http.StatusOK, a.status)
	require.Equal(t, "application/octet-stream", a.header.Get("Content-Type"))
	require.Equal(t, "bad_option", do(t, addr, http.MethodPost, "/v1/restore?mode=overwrite", "x").code(t))
	require.Equal(t, "bad_backup", do(t, addr, http.MethodPost, "/v1/restore", "").code(t))
}

// brokenBackup makes a backup that ends too early.
type brokenBackup struct{ *resttest.Store }

func (b brokenBackup) Backup(_ context.Context, w io.Writer, _ ...kv.BackupOption) error {
	_, err := w.Write([]byte("kvnode backup 1.0\n and then"))
	return errors.Join(err, kv.ErrClosed)
}

func TestAnInterruptedBackupDoesNotLookComplete(t *testing.T) {
	t.Parallel()
	client, err := rest.NewClient(start(t, brokenBackup{resttest.New(t)}))
	require.NoError(t, err)
	defer client.Close()
	var to bytes.Buffer
	require.ErrorIs(t, client.Backup(t.Context(), &to), kv.ErrClosed)
}

func TestANodeThatIsNotReadyForwardsBackupsAndRestores(t *testing.T) {
	t.Parallel()
	ready, addr := table(t)
	_, err := ready.Put(t.Context(), "t", []kv.KV{{Key: "k", Value: []byte("v")}}, kv.WriteOptions{})
	require.NoError(t, err)
	starting := resttest.New(t)
	starting.SetReady(false, addr)
	client := newClient(t, start(t, starting))
	var file bytes.Buffer
	require.NoError(t, client.Backup(t.Context(), &file))
	out, err := client.Restore(t.Context(), bytes.NewReader(file.Bytes()), kv.RestoreAs(kv.RestoreMerge))
	require.NoError(t, err)
	require.Equal(t, 1, out.Tables[0].Equal)
}

// TestALargeBodyTakesLongerThanARequestMay sends a backup in pieces. Each arrives within the
// request timeout, but all together do not.
func TestALargeBodyTakesLongerThanARequestMay(t *testing.T) {
	t.Parallel()
	_, addr := table(t)
	client, err := rest.NewClient(addr)
	require.NoError(t, err)
	defer client.Close()
	var file bytes.Buffer
	require.NoError(t, client.Backup(t.Context(), &file))
	synctest.Test(t, func(t *testing.T) {
		const numPieces, timeout = 5, time.Minute
		server, err := httpserver.NewServer(httpserver.Config{Store: resttest.New(t), RequestTimeout: timeout})
		require.NoError(t, err)
		l := hijackServer{Server: server, listener: make(pipeListener)}
		go func() { _ = l.Serve(l.listener) }()
		defer func() { require.NoError(t, l.Close(t.Context())) }()
		w := l.dial()
		defer func() { _ = w.Close() }()
		w.say("POST /v1/restore HTTP/1.1\r\nHost: a\r\nContent-Length: " + strconv.Itoa(file.Len()) + "\r\n\r\n")
		for i := range numPieces {
			<-time.After(timeout - time.Second)
			w.say(string(file.Next(file.Len() / (numPieces - i))))
		}
		resp, err := http.ReadResponse(w.in, nil)
		require.NoError(t, err)
		require.Equal(t, http.StatusOK, resp.StatusCode, toEnd(t, resp.Body))
		require.NoError(t, resp.Body.Close())
	})
}

func TestRestoreLeavesNoFileBehind(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)
	store := resttest.New(t)
	client, err := rest.NewClient(start(t, store))
	require.NoError(t, err)
	defer client.Close()
	_, err = client.Restore(t.Context(), strings.NewReader("no backup"))
	require.ErrorIs(t, err, kv.ErrBadBackup)
	broken := errors.New("the disk is broken")
	_, err = client.Restore(t.Context(), iotest.ErrReader(broken))
	require.ErrorIs(t, err, broken)
	require.Eventually(t, func() bool {
		left, err := os.ReadDir(dir)
		return err == nil && len(left) == 0
	}, 5*time.Second, 5*time.Millisecond)
}

func TestANodeThatCannotRestoreOldMembersIsReportedAsOlder(t *testing.T) {
	t.Parallel()
	old := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusBadRequest)
		_, _ = io.WriteString(w, `{"code":"bad_request","message":"bad request: unknown query parameter \"old_members\""}`)
	}))
	defer old.Close()
	client, err := rest.NewClient(old.URL)
	require.NoError(t, err)
	defer client.Close()
	_, err = client.Restore(t.Context(), strings.NewReader(""), func(o *kv.RestoreOptions) { o.OldMembers = true })
	require.ErrorIs(t, err, rest.ErrOlderNode)
}

// blockedWriter blocks in its first write until it is resumed.
type blockedWriter struct {
	begun  chan struct{}
	resume chan struct{}
	once   sync.Once
}

func (h *blockedWriter) Write(p []byte) (int, error) {
	h.once.Do(func() {
		close(h.begun)
		<-h.resume
	})
	return len(p), nil
}

func TestAServerThatClosesDoesNotWaitForSlowClients(t *testing.T) {
	t.Parallel()
	store, _ := table(t)
	noise := rand.NewChaCha8([32]byte{})
	for i := range 6 { // more than the buffers of a connection hold, and nothing that can be compressed
		value := make([]byte, kv.MaxValueBytes)
		_, _ = noise.Read(value)
		_, err := store.Put(t.Context(), "t", []kv.KV{{Key: strconv.Itoa(i), Value: value}}, kv.WriteOptions{})
		require.NoError(t, err)
	}
	for name, ask := range map[string]func(*rest.Client, *blockedWriter) error{
		"backup": func(c *rest.Client, to *blockedWriter) error { return c.Backup(t.Context(), to) },
		"match": func(c *rest.Client, to *blockedWriter) error {
			for _, err := range c.Match(t.Context(), "t", kv.Pattern{}) {
				if err != nil {
					return err
				}
				_, _ = to.Write(nil)
			}
			return nil
		},
	} {
		server, err := httpserver.NewServer(httpserver.Config{Store: store})
		require.NoError(t, err)
		listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
		require.NoError(t, err)
		served := make(chan error, 1)
		go func() { served <- server.Serve(listener) }()
		slow, ended := &blockedWriter{begun: make(chan struct{}), resume: make(chan struct{})}, make(chan error, 1)
		client := patientClient(t, listener.Addr().String())
		go func() { ended <- ask(client, slow) }()
		select {
		case <-slow.begun:
		case err := <-ended:
			require.FailNow(t, "the response never began", "%s: %v", name, err)
		}
		begun := time.Now()
		require.NoError(t, server.Close(t.Context()), name)
		require.Less(t, time.Since(begun), 10*time.Second, name) // well below the 15 s for which a client may stop reading
		require.NoError(t, <-served)
		close(slow.resume)
		err = <-ended
		require.ErrorIs(t, err, rest.ErrUnreachable, name)
		require.ErrorContains(t, err, "was interrupted: the node stopped, or the connection broke", name)
	}
}

// storageEcho answers with the storage that it was asked for.
type storageEcho struct{ *resttest.Store }

func (storageEcho) CreateTable(_ context.Context, name string, o kv.TableOptions) (kv.TableInfo, error) {
	return kv.TableInfo{Name: name, Options: o}, nil
}

func (s storageEcho) AlterTable(ctx context.Context, name string, o kv.TableOptions) (kv.TableInfo, error) {
	return s.CreateTable(ctx, name, o)
}

func (storageEcho) Restore(_ context.Context, _ io.ReadSeeker, opts ...kv.RestoreOption) (kv.Restored, error) {
	return kv.Restored{Plugins: []string{string(kv.GatherRestoreOptions(opts...).Storage)}}, nil
}

func TestServerAcceptsBothSpellingsOfDisk(t *testing.T) {
	addr := start(t, storageEcho{resttest.New(t)})
	for _, spelling := range []string{"disk", "disc"} {
		options := `{"storage":"` + spelling + `"}`
		for _, c := range []struct{ method, path, body string }{
			{http.MethodPut, "/v1/tables/t", options},
			{http.MethodPatch, "/v1/tables/t", options},
			{http.MethodPost, "/v1/restore?storage=" + spelling, ""},
		} {
			req, err := http.NewRequestWithContext(t.Context(), c.method, "http://"+addr+c.path, strings.NewReader(c.body))
			require.NoError(t, err)
			resp, err := http.DefaultClient.Do(req)
			require.NoError(t, err)
			body, err := io.ReadAll(resp.Body)
			require.NoError(t, err)
			require.NoError(t, resp.Body.Close())
			require.Contains(t, string(body), `"disc"`, "%s %s", c.method, c.path)
			require.Equal(t, http.StatusOK, resp.StatusCode)
		}
	}
}

func TestClientSendsTheCanonicalSpellingOfDisk(t *testing.T) {
	requests := make(chan string, 1)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		requests <- r.URL.RawQuery + string(body)
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, "{}")
	}))
	defer server.Close()
	client, err := rest.NewClient(server.URL)
	require.NoError(t, err)
	defer client.Close()

	_, err = client.CreateTable(t.Context(), "t", kv.TableOptions{Storage: "disk"})
	require.NoError(t, err)
	require.Contains(t, <-requests, `"storage":"disc"`)
	_, err = client.AlterTable(t.Context(), "t", kv.TableOptions{Storage: "disk"})
	require.NoError(t, err)
	require.Contains(t, <-requests, `"storage":"disc"`)
	_, err = client.Restore(t.Context(), strings.NewReader("backup"), kv.RestoreStorage("disk"))
	require.NoError(t, err)
	require.Contains(t, <-requests, "storage=disc")
}

package httpserver_test

import (
	"context"
	"errors"
	"iter"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/resttest"
	"github.com/kvnode/kvnode/internal/server/httpserver"
	"github.com/kvnode/kvnode/kv"
)

// jobStore has a bag whose one job never finishes, so that its index cannot be read.
type jobStore struct {
	*resttest.Store

	started chan kv.Job
	scans   atomic.Int32
}

func newJobStore(t *testing.T) *jobStore {
	t.Helper()
	return &jobStore{Store: resttest.New(t), started: make(chan kv.Job, 8)}
}

func runningJob() kv.Job {
	return kv.Job{Table: "t", ID: 1, Kind: kv.TransformJob, State: kv.JobRunning}
}

func bagEntry() kv.Entry { return kv.Entry{Key: "k", Values: [][]byte{{}, {0xff}}} }

func (s *jobStore) AddIndex(context.Context, string, kv.Index) (kv.Job, error) {
	return runningJob(), nil
}

func (s *jobStore) DropIndex(context.Context, string, string) error { return nil }

func (s *jobStore) Transform(context.Context, string, kv.Transform) (kv.Job, error) {
	s.started <- runningJob()
	return runningJob(), nil
}

func (s *jobStore) CancelTransform(context.Context, string) error { return nil }

func (s *jobStore) Table(context.Context, string) (kv.TableInfo, error) {
	return kv.TableInfo{Name: "t", Options: kv.TableOptions{Type: kv.Bag}, Indexes: []kv.IndexInfo{{}}, Jobs: []kv.Job{runningJob()}}, nil
}

func (s *jobStore) Get(context.Context, string, string) (kv.Entry, error) { return bagEntry(), nil }

func (s *jobStore) Remove(context.Context, string, string, []byte, kv.WriteOptions) (kv.Removal, error) {
	return kv.Removal{Removed: true}, nil
}

func (s *jobStore) Txn(context.Context, kv.Txn) (kv.TxnResult, error) {
	return kv.TxnResult{Pages: []kv.Page{{Entries: []kv.Entry{bagEntry()}, Next: "cursor"}}}, nil
}

func (s *jobStore) Scan(context.Context, string, kv.Query) iter.Seq2[kv.Entry, error] {
	s.scans.Add(1)
	return func(yield func(kv.Entry, error) bool) { yield(kv.Entry{}, kv.ErrIndexBuilding) }
}

func inOslo() kv.Query { return kv.Query{Index: kv.IndexQuery{Field: "city", Equal: "Oslo"}} }

func errorOf[T any](_ T, err error) error { return err }

func TestIndexesBagsAndTransformsFollowTheDocument(t *testing.T) {
	t.Parallel()
	ctx, client := t.Context(), newClient(t, start(t, newJobStore(t)))
	require.NoError(t, errors.Join(
		errorOf(client.AddIndex(ctx, "t", kv.Index{Field: "city", Unique: true})), client.DropIndex(ctx, "t", "city"),
		errorOf(client.Transform(ctx, "t", kv.Transform{Plugin: "p", Arg: []byte{0xff}})), client.CancelTransform(ctx, "t"),
		errorOf(client.Table(ctx, "t")), errorOf(client.Get(ctx, "t", "k")), errorOf(client.Remove(ctx, "t", "k", nil)),
	))
	require.ErrorIs(t, errorOf(client.Value(ctx, "t", "k")), kv.ErrUnsupported)
	require.ErrorIs(t, errorOf(client.ScanPage(ctx, "t", inOslo())), kv.ErrNotReady)
	result, err := client.Txn(ctx, kv.Txn{Then: []kv.Step{
		{Op: kv.OpScan, Table: "t", Query: kv.Query{Index: kv.IndexQuery{Field: "age", From: kv.Null{}, To: 7}}}, {Op: kv.OpRemove, Table: "t", Key: "k"},
	}})
	require.NoError(t, err)
	require.Equal(t, []kv.Page{{Entries: []kv.Entry{bagEntry()}, Next: "cursor"}}, result.Pages)
}

func TestIndexThatIsBeingBuiltIsNotReadAgainAtAnotherNode(t *testing.T) {
	t.Parallel()
	store := newJobStore(t)
	_, err := patientClient(t, start(t, store), start(t, store)).ScanPage(t.Context(), "t", inOslo())
	require.ErrorIs(t, err, kv.ErrNotReady)
	require.ErrorIs(t, err, kv.ErrIndexBuilding)
	require.EqualValues(t, 1, store.scans.Load())
}

func TestWaitForAJobIsAStreamAndDoesNotEndAsIfNothingHadStarted(t *testing.T) {
	t.Parallel()
	store := newJobStore(t)
	server, err := httpserver.NewServer(httpserver.Config{Store: store, MaxRequests: 1, MaxStreams: 1})
	require.NoError(t, err)
	transform := func(query string) answer {
		w := newRecorder()
		server.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodPost, "http://localhost/v1/tables/t/transform"+query, strings.NewReader(`{"plugin":"p"}`)))
		return answer{status: w.Code, body: w.Body.String()}
	}
	waited := make(chan answer, 1)
	go func() { waited <- transform("?wait=true") }()
	<-store.started
	require.Equal(t, "overloaded", transform("?wait=true").code(t))
	require.Empty(t, store.started, "a refused request starts no job")
	require.Equal(t, http.StatusAccepted, transform("").status)

	require.NoError(t, server.Close(t.Context()))
	got := <-waited
	require.Equal(t, "outcome_unknown", got.code(t))
	require.Contains(t, got.body, "job 1 has started")
}

func TestTransformThatMayHaveArrivedIsNotRepeated(t *testing.T) {
	t.Parallel()
	spare := newFakeNode(t, accepting, accepting)
	for _, does := range []http.HandlerFunc{dies, diesInTheAnswer, refusesWith("outcome_unknown"), refusesWith("peer_failed")} {
		first := newFakeNode(t, accepting, does)
		_, err := patientClient(t, first.URL, spare.URL).Transform(t.Context(), "t", kv.Transform{Plugin: "p"})
		require.Error(t, err)
		require.Equal(t, []int{1, 0}, []int{int(first.asked.Load()), int(spare.asked.Load())})
	}
}

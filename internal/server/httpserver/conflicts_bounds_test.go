package httpserver_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/resttest"
	"github.com/kvnode/kvnode/internal/server/httpserver"
	"github.com/kvnode/kvnode/kv"
)

// briefJournal lists its conflicts without their values, as a node does beyond its bound.
type briefJournal struct{ *resttest.Store }

func (s briefJournal) Conflicts(ctx context.Context, opts ...kv.JournalOption) ([]kv.Conflict, error) {
	all, err := s.Store.Conflicts(ctx, opts...)
	for i := range all {
		all[i] = all[i].WithoutValues()
	}
	return all, err
}

func TestModuleIsReplayedOnBriefConflictsInBatches(t *testing.T) {
	t.Parallel()
	store, _ := table(t)
	value := make([]byte, 8<<20)
	for _, id := range []string{"a1", "a2", "a3"} {
		store.AddConflict(kv.Conflict{ID: id, Table: "t", Versions: []kv.Version{{Value: value}, {Value: value}}})
	}
	var batches []int
	server, err := httpserver.NewServer(httpserver.Config{Store: briefJournal{store}, ReplayModule: func(_ context.Context, _ []byte, _ kv.Limits, all []kv.Conflict) ([]kv.Replayed, error) {
		for _, c := range all {
			require.Len(t, c.Versions, 2)
		}
		batches = append(batches, len(all))
		return nil, nil
	}})
	require.NoError(t, err)
	w := newRecorder()
	server.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodPost, "http://localhost/v1/tables/t/replay", strings.NewReader("\x00asm")))
	require.Equal(t, http.StatusOK, w.Code, w.Body.String())
	require.Equal(t, []int{2, 1}, batches)
}

// slowJournal counts its listings, which wait until release is closed.
type slowJournal struct {
	*resttest.Store

	begun   atomic.Int32
	release chan struct{}
}

func (s *slowJournal) Conflicts(context.Context, ...kv.JournalOption) ([]kv.Conflict, error) {
	s.begun.Add(1)
	<-s.release
	return nil, nil
}

func TestOnlyTwoListingsWithValuesRunAtATime(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := &slowJournal{Store: resttest.New(t), release: make(chan struct{})}
		server, err := httpserver.NewServer(httpserver.Config{Store: store})
		require.NoError(t, err)
		var requests sync.WaitGroup
		for _, query := range []string{"", "", "", "?brief=true"} {
			r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "http://localhost/v1/conflicts"+query, nil)
			requests.Go(func() { server.ServeHTTP(newRecorder(), r) })
		}
		synctest.Wait()
		begun := store.begun.Load()
		close(store.release)
		requests.Wait()
		require.EqualValues(t, 2+1, begun)
		require.EqualValues(t, 4, store.begun.Load())
	})
}

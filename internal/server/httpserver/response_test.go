package httpserver_test

import (
	"context"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/resttest"
	"github.com/kvnode/kvnode/internal/model/requeststats"
	"github.com/kvnode/kvnode/internal/server/httpserver"
	"github.com/kvnode/kvnode/kv"
)

// failingReadStore fails each read with the result of a function.
type failingReadStore struct {
	*resttest.Store

	read func(context.Context) error
}

func (s failingReadStore) Get(ctx context.Context, _, _ string) (kv.Entry, error) {
	return kv.Entry{}, s.read(ctx)
}

func startCounting(t *testing.T, read func(context.Context) error) (string, *requeststats.Set) {
	t.Helper()
	stats := requeststats.New(func(string) requeststats.Kind { return requeststats.Eventual })
	return start(t, failingReadStore{resttest.New(t), read}, func(c *httpserver.Config) { c.Requests = stats }), stats
}

func TestAClientThatHangsUpIsNotCountedAsAFailureOfTheNode(t *testing.T) {
	t.Parallel()
	waiting, hangUp := context.WithCancel(t.Context())
	defer hangUp()
	addr, stats := startCounting(t, func(ctx context.Context) error {
		hangUp()
		<-ctx.Done()
		return ctx.Err()
	})
	_, err := patientClient(t, addr).Get(waiting, "t", "k")
	require.ErrorIs(t, err, context.Canceled)
	require.Eventually(t, func() bool { return len(stats.Series()) > 0 }, time.Minute, time.Millisecond)
	require.Equal(t, map[string]uint64{"4xx": 1, "5xx": 0}, stats.Series()[0].Statuses)
}

func TestACancellationInsideTheNodeIsCountedAsItsFailure(t *testing.T) {
	t.Parallel()
	addr, stats := startCounting(t, func(context.Context) error { return context.Canceled })
	require.GreaterOrEqual(t, do(t, addr, http.MethodGet, "/v1/tables/t/keys/k", "").status, http.StatusInternalServerError)
	require.Equal(t, map[string]uint64{"5xx": 1}, stats.Series()[0].Statuses)
}

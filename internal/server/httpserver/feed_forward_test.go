package httpserver_test

import (
	"context"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/resttest"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/kv"
)

// memberStore delivers every write, with the name of its first member as the context.
type memberStore struct {
	*resttest.Store

	members []kv.Member
}

func (s memberStore) MembersWithoutSeats() []kv.Member { return s.members }

func (s memberStore) Push(context.Context, string, []push.Write) ([]push.Answer, error) {
	return []push.Answer{{Outcome: push.Delivered, Context: "at " + s.members[0].Name}}, nil
}

func TestPushGoesOnlyToTheNodeOfItsFeed(t *testing.T) {
	t.Parallel()
	b := start(t, memberStore{resttest.New(t), []kv.Member{{Name: "b", Self: true}}})
	a := start(t, memberStore{resttest.New(t), []kv.Member{
		{Name: "a", Self: true},
		{Name: "b", HTTP: b, Connected: true},
		{Name: "down", HTTP: b},
		{Name: "secure", HTTP: "https://" + b, Connected: true},
		{Name: "misconfigured", HTTP: b, Connected: true},
	}})
	for id, want := range map[string]string{
		"":                          "at a",
		feed.NewID("a"):             "at a",
		feed.NewID("b"):             "at b",
		feed.NewID("down"):          "open a new feed",
		feed.NewID("unknown"):       "open a new feed",
		feed.NewID("misconfigured"): "open a new feed",
		feed.NewID("secure"):        "keep each client on one node",
	} {
		got := do(t, a, http.MethodPost, "/v1/push", string(onePush().Encode()), "Replica-Feed", id)
		require.Contains(t, got.body, want)
		require.Equal(t, strings.HasPrefix(want, "at "), got.status == http.StatusOK)
		require.NotContains(t, got.body, b)
	}
}

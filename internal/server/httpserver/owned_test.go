package httpserver_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/server/gateway"
	"github.com/kvnode/kvnode/kv"
)

// refusingDeletes is a store whose deletes fail.
type refusingDeletes struct {
	gateway.Store

	err error
}

func (s refusingDeletes) Delete(context.Context, string, []string, kv.WriteOptions) (kv.Written, error) {
	return kv.Written{}, s.err
}

func TestAnUnreadyNodeDoesNotDenyThatItOwnsAKey(t *testing.T) {
	t.Parallel()
	peer, _ := table(t)
	store, addr := table(t)
	for ofPeer, want := range map[error]error{kv.ErrNotOwner: kv.ErrNotReady, kv.ErrNameTaken: kv.ErrNameTaken} {
		store.SetReady(false, start(t, refusingDeletes{peer, ofPeer}))
		_, err := newClient(t, addr).Delete(t.Context(), "t", []string{"a/k"})
		require.ErrorIs(t, err, want)
	}
}

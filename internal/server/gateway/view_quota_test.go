package gateway_test

import (
	"context"
	"io"
	"iter"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/server/gateway"
	"github.com/kvnode/kvnode/kv"
)

// uncountedStore is empty, and leaves the quotas to the gateway's estimates. It begins an upload, and then calls onUpload.
type uncountedStore struct {
	gateway.Store

	onUpload func() error
}

func (*uncountedStore) IsPlainTable(context.Context, string) (bool, error) { return true, nil }

func (*uncountedStore) Get(context.Context, string, string) (kv.Entry, error) {
	return kv.Entry{}, kv.ErrNotFound
}

func (*uncountedStore) Scan(context.Context, string, kv.Query) iter.Seq2[kv.Entry, error] {
	return func(func(kv.Entry, error) bool) {}
}

func (s *uncountedStore) PutFrom(context.Context, string, string, io.Reader, kv.WriteOptions) (kv.Written, error) {
	return kv.Written{}, s.onUpload()
}

func TestAnAnnouncedUploadHoldsNoRoomUntilItArrives(t *testing.T) {
	t.Parallel()
	store := new(uncountedStore)
	anna := newGateway(t, store).As(endUserAt(t, &fakeMembers{rows: fakeRows{}}))
	var announced kv.WriteOptions
	announced.Internal.AnnouncedBytes = 1 << 20
	numBegun := 0
	store.onUpload = func() error {
		if numBegun++; numBegun == 20 { // together, they exceed the default of 16 MiB
			return nil
		}
		_, err := anna.PutFrom(t.Context(), "own", "anna/file", strings.NewReader(""), announced)
		return err
	}
	require.NoError(t, store.onUpload())
}

package data

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

func summaryOfFailedImport(t *testing.T, file string, store func([]kv.KV, time.Duration) error) string {
	t.Helper()
	b := &batcher{at: map[string]int{}, store: store}
	require.Error(t, b.read(defaultLayout(t.Logf).entries(strings.NewReader(file))))
	return b.summary("t")
}

func TestFailedImportCountsTheEntriesThatMayBeStored(t *testing.T) {
	t.Parallel()
	var file strings.Builder
	for i := range 500 {
		fmt.Fprintf(&file, `{"key":"k%03d","value":%q}`+"\n", i, strings.Repeat("x", 10_000))
	}
	const none, all = "put 418 entries into t", "put 418 entries into t, and 82 more may be stored"
	for err, want := range map[error]string{
		kv.ErrNotAcknowledged:    all,
		kv.ErrOutcomeUnknown:     all,
		rest.ErrUnreachable:      all,
		context.DeadlineExceeded: all,
		context.Canceled:         all,
		fmt.Errorf("%w; %w", kv.ErrNoQuorum, errEarlierAttempt):             all,
		fmt.Errorf("%w: %w", rest.ErrUnreachable, &net.OpError{Op: "dial"}): none,
		kv.ErrNoQuorum:    none,
		kv.ErrOverloaded:  none,
		rest.ErrForbidden: none,
		&kv.RefusedKeysError{Keys: []string{"k498", "k499"}, Err: kv.ErrNotReady}: "put 418 entries into t, and 80 more may be stored",
	} {
		require.Equal(t, want, summaryOfFailedImport(t, file.String(), func(batch []kv.KV, _ time.Duration) error {
			if batch[0].Key == "k000" {
				return nil
			}
			return err
		}), "%v", err)
	}
}

func TestFailedImportCountsTheOtherRequestsOfItsBatch(t *testing.T) {
	t.Parallel()
	const file = "key,value,ttl\na,bad,1h\nb,1,2h\nc,1,2h\nc,2,2h\n"
	for _, refusal := range []error{kv.ErrNoQuorum, kv.ErrInvalidValue} {
		othersStored := make(chan struct{})
		noteStored := sync.OnceFunc(func() { close(othersStored) })
		require.Equal(t, "put 3 entries into t", summaryOfFailedImport(t, file, func(batch []kv.KV, _ time.Duration) error {
			if !slices.ContainsFunc(batch, func(item kv.KV) bool { return string(item.Value) == "bad" }) {
				noteStored()
				return nil
			}
			<-othersStored
			return refusal
		}), "%v", refusal)
	}
}

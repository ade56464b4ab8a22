package torture

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/ledger"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

func TestErrorsSayWhatTheyPromise(t *testing.T) {
	t.Parallel()
	for err, want := range map[error]ledger.Outcome{
		nil:                   ledger.Written,
		kv.ErrNotAcknowledged: ledger.Written,
		kv.ErrNoQuorum:        ledger.Refused,
		kv.ErrConflict:        ledger.Refused,
		kv.ErrNotReady:        ledger.Refused,
		kv.ErrClosed:          ledger.Refused,
		rest.ErrUnreachable:   ledger.Unknown,
		rest.ErrPeerFailed:    ledger.Unknown,
	} {
		require.Equal(t, want, write{}.classify(err).Outcome, "%v", err)
	}
	require.Equal(t, 1, write{}.classify(kv.ErrNotAcknowledged).Acked)
	require.Equal(t, ledger.Unknown, write{unchanged: true}.classify(kv.ErrNotAcknowledged).Outcome)
}

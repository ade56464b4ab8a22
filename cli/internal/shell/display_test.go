package shell_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/kv"
)

func TestWrittenOmitsAZeroDot(t *testing.T) {
	at := time.Date(2027, 1, 5, 9, 30, 0, 0, time.UTC)
	require.Equal(t, "written 2027-01-05T09:30:00Z, 7f3a0b12:4", shell.Written(kv.Version{Time: at, Dot: "7f3a0b12:4"}))
	require.Equal(t, "written 2027-01-05T09:30:00Z", shell.Written(kv.Version{Time: at, Dot: clock.Dot{}.String()}))
}

func TestAReasonKeepsItsSourceLine(t *testing.T) {
	long := "panic: " + strings.Repeat("x", shell.MaxCell) + " (at main.go:7)"
	for reason, want := range map[string]string{
		long:                        long,
		"unreachable: " + long:      long,
		"unreachable (in merge)":    "the handler panicked or aborted (WebAssembly's 'unreachable' instruction) (in merge)",
		"unreachable: the supplier": "unreachable: the supplier",
		"a\n\x1b[2J (at main.ts:7)": `"a\n\x1b[2J (at main.ts:7)"`,
	} {
		require.Equal(t, "failed: "+want, shell.Outcome(kv.Outcome{State: kv.Failed, Reason: reason}))
	}
}

package replaytest

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCompareShowsWhereTracesPart(t *testing.T) {
	require.NoError(t, compare("a\nb", "a\nb"))
	require.EqualError(t, compare("a\nb\nc", "a\nx\nc"), "two runs differ at line 2:\na\nfirst run:  b\nsecond run: x")
	require.EqualError(t, compare("a\nb", "a"), "two runs differ at line 2:\na\nfirst run:  b\nsecond run: (end of the trace)")
	require.EqualError(t, compare("", ""), "the trace is empty")
}

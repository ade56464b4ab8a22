package logqueue_test

import (
	"bytes"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/logqueue"
)

// pipe is a log that blocks until open is closed, and fails while err is set.
type pipe struct {
	open chan struct{}
	err  error
	text bytes.Buffer
}

func (p *pipe) Write(line []byte) (int, error) {
	<-p.open
	if p.err != nil {
		return 0, p.err
	}
	return p.text.Write(line)
}

// bothWays runs a test with a queue in front of a handler, and with one behind it.
func bothWays(t *testing.T, test func(t *testing.T, p *pipe, l *slog.Logger, q *logqueue.Queue)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		p := &pipe{open: make(chan struct{})}
		l, q := logqueue.Wrap(slog.New(slog.NewTextHandler(p, nil)))
		test(t, p, l.With("node", "a"), q)
	})
	synctest.Test(t, func(t *testing.T) {
		p, own := &pipe{open: make(chan struct{})}, new(logqueue.Queue)
		l, q := logqueue.Wrap(own.Logger(slog.NewTextHandler(own.Writer(p), nil)))
		require.Same(t, own, q)
		test(t, p, l.With("node", "a"), q)
	})
}

func TestBlockedLogKeepsTheFirstLinesInOrderAndCountsTheRest(t *testing.T) {
	bothWays(t, func(t *testing.T, p *pipe, l *slog.Logger, q *logqueue.Queue) {
		t.Helper()
		const lines = 100
		for i := range lines {
			l.Info("line", "number", i, "text", strings.Repeat("x", 100<<10))
		}
		q.Flush() // gives up
		close(p.open)
		q.Flush()
		require.Less(t, p.text.Len(), 5<<20)
		written := strings.Split(strings.TrimSpace(p.text.String()), "\n")
		kept := len(written) - 1
		require.EqualValues(t, lines-kept, q.Dropped())
		for i, line := range written[:kept] {
			require.Contains(t, line, fmt.Sprintf("node=a number=%d ", i))
		}
		require.Contains(t, written[kept], fmt.Sprintf(`dropped because the log was blocked or failed" lines=%d`, lines-kept))
	})
}

func TestLinesThatCannotBeWrittenAreCountedAndReportedOnce(t *testing.T) {
	bothWays(t, func(t *testing.T, p *pipe, l *slog.Logger, q *logqueue.Queue) {
		t.Helper()
		p.err = io.ErrClosedPipe
		close(p.open)
		l.Info("first")
		l.Info("second")
		q.Flush()
		require.EqualValues(t, 2, q.Dropped())
		p.err = nil
		for range 2 {
			l.Info("later")
			q.Flush()
		}
		require.Equal(t, 1, strings.Count(p.text.String(), "lines=2"))
		require.Equal(t, 3, strings.Count(p.text.String(), "\n"))
	})
}

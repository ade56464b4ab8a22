package cli

import (
	"io"
	"log/slog"
	"os"
	"os/signal"
	"syscall"

	"github.com/kvnode/kvnode/internal/logqueue"
)

// queueStderr makes a node independent of whoever reads its standard error. It returns the writer to
// use instead, and a function to call before the process exits.
func (sh *shell) queueStderr(stderr io.Writer) (queued io.Writer, flush func()) {
	// A Go program dies when it writes to a closed pipe on stderr, unless it asks for the signal.
	// It keeps asking until it exits, because a write may still be under way after the flush.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
	ignoreTerminalStop()
	sh.logQueue = new(logqueue.Queue)
	return sh.logQueue.Writer(stderr), sh.logQueue.Flush
}

// nodeLogger logs to the queued standard error.
func (sh *shell) nodeLogger(level slog.Leveler) *slog.Logger {
	return sh.logQueue.Logger(sh.logger(&slog.HandlerOptions{Level: level}).Handler())
}

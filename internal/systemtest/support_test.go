package systemtest_test

import (
	"bytes"
	"log"
	"log/slog"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/logqueue"
	"github.com/kvnode/kvnode/internal/nodetest"
)

// captureLog returns a logger, and a function that returns its output so far.
func captureLog() (*slog.Logger, func() string) {
	var b lockedBuffer
	logger, queue := logqueue.Wrap(slog.New(slog.NewTextHandler(&b, nil)))
	return logger, func() string {
		queue.Flush()
		return b.String()
	}
}

type lockedBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *lockedBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *lockedBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

// externalNATS runs a NATS server that is not part of any node.
func externalNATS(t *testing.T) string {
	t.Helper()
	return startNATS(t, &server.Options{Host: "127.0.0.1", Port: -1, NoSigs: true, NoLog: true}).ClientURL()
}

// startNATS starts a NATS server that stops with the test.
func startNATS(t *testing.T, options *server.Options) *server.Server {
	t.Helper()
	s, err := server.NewServer(options.Clone())
	require.NoError(t, err)
	s.Start()
	t.Cleanup(func() {
		s.Shutdown()
		s.WaitForShutdown()
	})
	require.True(t, s.ReadyForConnections(10*time.Second))
	return s
}

// inRepo returns the path of a file that is named relative to the root of the repository.
func inRepo(path string) string { return filepath.Join("..", "..", filepath.FromSlash(path)) }

func must[T any](result T, err error) T {
	if err != nil {
		log.Panic(err)
	}
	return result
}

// votersInDirectory returns the size of the largest Raft group in the catalogue of a ready node.
func votersInDirectory(n *kvnode.Node) (most int) {
	e := nodetest.Engine(n)
	if e == nil || !e.Ready() {
		return 0
	}
	for _, c := range e.Censuses() {
		most = max(most, c.Voters)
	}
	return most
}

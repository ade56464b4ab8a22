package cli_test

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// startLoggingTo starts a node whose standard error is a pipe, and waits until it is ready.
func startLoggingTo(t *testing.T, pipe *os.File, flags ...string) (node *exec.Cmd, addr string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), scriptTimeout)
	t.Cleanup(cancel)
	addr = fmt.Sprint("127.0.0.1:", reservePort(t))
	node = exec.CommandContext(ctx, "kvnode", "start", "--name", "a", "--storage", "memory", "--http", addr, "--route", "127.0.0.1:0", "--ready-wait", "1ms")
	node.Stderr, node.Args = pipe, append(node.Args, flags...)
	require.NoError(t, node.Start())
	require.Eventually(t, func() bool {
		_, _, code := run(t, []string{"table", "create", "t", "--addr", addr, "--timeout", "1s"})
		return code == 0
	}, scriptTimeout, 50*time.Millisecond)
	return node, addr
}

func TestNodeOutlivesTheReaderOfItsLogAndCountsTheLines(t *testing.T) {
	t.Parallel()
	reader, pipe, err := os.Pipe()
	require.NoError(t, err)
	defer func() { require.NoError(t, pipe.Close()) }()
	require.NoError(t, reader.Close())
	node, addr := startLoggingTo(t, pipe)

	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+addr+"/metrics", nil)
	require.NoError(t, err)
	response, err := http.DefaultClient.Do(request)
	require.NoError(t, err)
	defer func() { require.NoError(t, response.Body.Close()) }()
	metrics, err := io.ReadAll(response.Body)
	require.NoError(t, err)
	require.Regexp(t, `\nkvnode_log_dropped_lines_total [1-9]`, string(metrics))

	require.NoError(t, node.Process.Signal(syscall.SIGTERM))
	require.NoError(t, node.Wait())
}

func TestNodeStartsServesAndStopsWhileNobodyReadsItsLog(t *testing.T) {
	t.Parallel()
	reader, pipe, err := os.Pipe()
	require.NoError(t, err)
	defer func() { require.NoError(t, errors.Join(reader.Close(), pipe.Close())) }()
	require.NoError(t, pipe.SetWriteDeadline(time.Now().Add(100*time.Millisecond)))
	_, err = pipe.Write(make([]byte, 2<<20))
	require.ErrorIs(t, err, os.ErrDeadlineExceeded, "the pipe is full")
	node, addr := startLoggingTo(t, pipe)

	_, said, code := run(t, []string{"table", "drop", "t", "--addr", addr})
	require.Zero(t, code, said)
	require.NoError(t, node.Process.Signal(syscall.SIGTERM))
	require.NoError(t, node.Wait())
}

func TestEveryLineOfAJSONLogHasATimeALevelAndAMessage(t *testing.T) {
	t.Parallel()
	reader, pipe, err := os.Pipe()
	require.NoError(t, err)
	node, _ := startLoggingTo(t, pipe, "--log-format", "json")
	require.NoError(t, errors.Join(node.Process.Signal(syscall.SIGTERM), node.Wait(), pipe.Close()))
	log, err := io.ReadAll(reader)
	require.NoError(t, errors.Join(err, reader.Close()))
	require.Contains(t, string(log), `"msg":"node ready"`)
	require.Contains(t, string(log), "node a stopped")
	for line := range bytes.Lines(log) {
		require.True(t, json.Valid(line), "%s", line)
		require.Regexp(t, `^\{"time":.*"level":.*"msg":`, string(line))
	}
}

func TestAFailedReloadIsAnErrorInAJSONLog(t *testing.T) {
	t.Parallel()
	config, users := filepath.Join(t.TempDir(), "kvnode.yaml"), filepath.Join(t.TempDir(), "users.yaml")
	require.NoError(t, os.WriteFile(config, []byte("log-level: info"), 0o600))
	_, said, code := run(t, []string{"user", "add", "root", "--admin", "*", "--token", "--users", users})
	require.Zero(t, code, said)
	ctx, cancel := context.WithTimeout(t.Context(), scriptTimeout)
	defer cancel()
	node := exec.CommandContext(ctx, "kvnode", "start", "--storage", "memory", "--http", "127.0.0.1:0", "--route", "127.0.0.1:0",
		"--log-format", "json", "--config", config, "--users", users)
	log, err := node.StderrPipe()
	require.NoError(t, errors.Join(err, node.Start()))
	lines := bufio.NewScanner(log)
	await := func(text string) string {
		for !strings.Contains(lines.Text(), text) {
			require.True(t, lines.Scan(), "no line has %q", text)
		}
		return lines.Text()
	}
	await("HTTP on")

	for _, step := range []struct{ file, content, outcome, level string }{
		{config, "log-level: warn", "reloaded", "INFO"},
		{users, "[", "partly reloaded", "ERROR"},
		{config, "[", "not reloaded", "ERROR"},
	} {
		require.NoError(t, errors.Join(os.WriteFile(step.file, []byte(step.content), 0o600), node.Process.Signal(syscall.SIGHUP)))
		require.Contains(t, await(`"text":"configuration `+step.outcome), `"level":"`+step.level)
	}
	require.NoError(t, errors.Join(node.Process.Signal(syscall.SIGTERM), node.Wait()))
}

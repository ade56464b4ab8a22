package cli_test

import (
	"bufio"
	"context"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/kv"
)

// startLockNode returns a node with the strong table locks.
func startLockNode(t *testing.T) *kvnode.Node {
	t.Helper()
	node, err := kvnode.Open(t.Context(), kvnode.Config{Name: "a", HTTP: "127.0.0.1:0", Route: "127.0.0.1:0"})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, node.Close(context.Background())) })
	_, err = node.CreateTable(t.Context(), "locks", kv.TableOptions{Consistency: kv.Strong})
	require.NoError(t, err)
	return node
}

// lockedScript is a shell script that runs under 'kvnode lock'.
type lockedScript struct {
	*console

	kvnode *exec.Cmd
}

func startLocked(t *testing.T, node *kvnode.Node, key, script string) lockedScript {
	t.Helper()
	r, w, err := os.Pipe()
	require.NoError(t, err)
	require.NoError(t, r.SetDeadline(time.Now().Add(scriptTimeout)))
	cmd := exec.CommandContext(t.Context(), "kvnode", "lock", "locks", key, "--ttl", "10s", "--addr", node.HTTPAddr(), "--", "sh", "-c", script)
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = w, w, &syscall.SysProcAttr{Setsid: true}
	require.NoError(t, cmd.Start())
	require.NoError(t, w.Close())
	t.Cleanup(func() { _, _ = cmd.Wait(), r.Close() })
	return lockedScript{&console{t: t, screen: bufio.NewReader(r)}, cmd}
}

// end waits until every process that shares the output has exited. It returns the rest of the output
// and kvnode's exit code.
func (s lockedScript) end() (string, int) {
	s.t.Helper()
	rest, err := io.ReadAll(s.screen)
	require.NoError(s.t, err, "a process has survived")
	_ = s.kvnode.Wait() // the exit code says the same
	return string(rest), s.kvnode.ProcessState.ExitCode()
}

// stubbornChild starts a child that ignores SIGTERM.
const stubbornChild = `(trap '' TERM; echo started; exec sleep 600) & `

func TestLockedCommandAndItsChildrenAreStopped(t *testing.T) {
	t.Parallel()
	node := startLockNode(t)
	t.Run("when the lock is lost", func(t *testing.T) {
		t.Parallel()
		s := startLocked(t, node, "lost", `trap 'echo terminated' TERM; `+stubbornChild+`wait; wait`)
		s.until("started\n")
		_, err := node.Delete(t.Context(), "locks", []string{"lost"})
		require.NoError(t, err)
		rest, code := s.end()
		require.Equal(t, 76, code)
		require.Regexp(t, "^terminated\n.*the lock was lost", rest)
	})
	t.Run("when kvnode is killed", func(t *testing.T) {
		t.Parallel()
		s := startLocked(t, node, "killed", `trap 'echo supervised' WINCH; `+stubbornChild+`wait; wait`)
		s.until("started\n")
		require.NoError(t, s.kvnode.Process.Signal(syscall.SIGWINCH))
		s.until("supervised\n")
		require.NoError(t, s.kvnode.Process.Kill())
		rest, _ := s.end()
		require.Empty(t, rest)
	})
	t.Run("when the command exits", func(t *testing.T) {
		t.Parallel()
		_, code := startLocked(t, node, "exits", `trap '' TERM; sleep 600 &`).end()
		require.Zero(t, code)
	})
}

func TestSignalsReachTheLockedCommandOrEndTheWait(t *testing.T) {
	t.Parallel()
	// Under nohup, children would ignore SIGHUP too, unless this process has a handler. signal.Ignored
	// cannot tell whether one is needed: it is false once another test has run a node in this process.
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	defer signal.Stop(hangups)
	node := startLockNode(t)
	holder := startLocked(t, node, "k", `trap 'echo HUP' HUP; trap 'echo QUIT' QUIT; trap 'echo TERM' TERM; trap 'exit 9' USR1
		echo started; while :; do sleep 0.05; done`)
	holder.until("started\n")

	waiter := startLocked(t, node, "k", "echo ran")
	waiter.until("waiting for the lock")
	require.NoError(t, waiter.kvnode.Process.Signal(syscall.SIGTERM))
	rest, code := waiter.end()
	require.Equal(t, 75, code, rest)
	require.NotContains(t, rest, "ran")

	require.NoError(t, holder.kvnode.Process.Signal(syscall.SIGTSTP))
	for _, name := range []string{"HUP", "QUIT", "TERM", "TERM"} {
		require.NoError(t, holder.kvnode.Process.Signal(unix.SignalNum("SIG"+name)))
		holder.until(name + "\n")
	}
	require.NoError(t, holder.kvnode.Process.Signal(syscall.SIGUSR1))
	_, code = holder.end()
	require.Equal(t, 9, code)
	current, err := node.LockHolder(t.Context(), "locks", "k")
	require.NoError(t, err)
	require.Zero(t, current)
}

func TestLockedCommandUsesTheTerminalAndReturnsIt(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(dir+"/script", []byte(`
		ask='printf "ask>"; read word; echo "got $word"; read word'
		kvnode lock locks k -- sh -c "$ask"; echo "code $?"
		kvnode lock locks k -- sh -c "$ask" | cat
		printf 'shell>'; read word; echo "got $word"`), 0o600))
	c := atConsole(t, dir, startLockNode(t).HTTPAddr(), "sh script")
	c.until("ask>")
	c.press("\x1aone\r") // Ctrl-Z has no effect
	c.until("got one")
	c.press("\x03")
	c.until("code 130")
	c.until("ask>")
	c.press("two\r\r")
	c.until("got two")
	c.until("shell>")
	c.press("three\r")
	c.until("got three")
}

package systemtest_test

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/base/sharddelay"
	"github.com/kvnode/kvnode/rest"
)

// childVariable makes this test binary run as a child process. Its value names the child's role.
const childVariable = "KVNODE_TEST_CHILD"

// runChild plays the role of a child process, and returns its exit code.
func runChild(kind string) int {
	children := map[string]func() error{"node": runChildNode, "full at start": runFullAtStart, "full at run time": runFullAtRunTime}
	if err := children[kind](); err != nil {
		_, _ = fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return 0
}

// nodeAddrs are the addresses that a child node prints when it has started.
type nodeAddrs struct{ HTTP, Route string }

// runChildNode runs the node that KVNODE_TEST_NODE configures, until standard input is closed.
func runChildNode() error {
	cfg := struct {
		kvnode.Config

		ShardDelays sharddelay.Delays
	}{}
	if err := json.Unmarshal([]byte(os.Getenv("KVNODE_TEST_NODE")), &cfg); err != nil {
		return fmt.Errorf("decode configuration: %w", err)
	}
	cfg.Internal.ShardDelays = cfg.ShardDelays
	n, err := kvnode.Open(context.Background(), cfg.Config)
	if err != nil {
		return err
	}
	if err := json.NewEncoder(os.Stdout).Encode(nodeAddrs{HTTP: n.HTTPAddr(), Route: n.RouteAddr()}); err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, os.Stdin)
	return errors.Join(err, n.Close(context.Background()))
}

// childCommand returns a command that runs this test binary as a child, and is killed with the
// test.
func childCommand(t *testing.T, kind string, env ...string) *exec.Cmd {
	t.Helper()
	binary, err := os.Executable()
	require.NoError(t, err)
	cmd := exec.CommandContext(t.Context(), binary)
	cmd.Env = append(append(os.Environ(), childVariable+"="+kind), env...)
	return cmd
}

// childNode is a node in a process of its own.
type childNode struct {
	*rest.Client
	nodeAddrs

	process *os.Process
	stop    func() // stops it gracefully
}

func (n childNode) HTTPAddr() string { return n.HTTP }

// startChild starts a node in its own process, which stops with the test.
func startChild(t *testing.T, name string, join ...string) childNode {
	t.Helper()
	return startChildWith(t, map[string]any{"Name": name, "Join": join})
}

// startChildWith is startChild with any fields of kvnode.Config, and ShardDelays.
func startChildWith(t *testing.T, fields map[string]any) childNode {
	t.Helper()
	if fields["HTTP"], fields["Cluster"] = "127.0.0.1:0", clusterOf(t); fields["Route"] == nil {
		fields["Route"] = "127.0.0.1:0"
	}
	cfg, err := json.Marshal(fields)
	require.NoError(t, err)
	cmd := childCommand(t, "node", "KVNODE_TEST_NODE="+string(cfg))
	cmd.Stderr = os.Stderr
	stdin, err := cmd.StdinPipe()
	require.NoError(t, err)
	stdout, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	stop := sync.OnceFunc(func() {
		_ = stdin.Close()
		_ = cmd.Wait()
	})
	t.Cleanup(stop)
	line, err := bufio.NewReader(stdout).ReadBytes('\n')
	require.NoError(t, err)
	n := childNode{process: cmd.Process, stop: stop}
	require.NoError(t, json.Unmarshal(line, &n.nodeAddrs))
	n.Client, err = newClient(n.HTTP)
	require.NoError(t, err)
	t.Cleanup(n.Close)
	return n
}

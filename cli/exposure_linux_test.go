package cli_test

import (
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/stretchr/testify/require"
)

// listeningPorts returns the TCP ports on which a process listens, and fails if one is not on 127.0.0.1.
func listeningPorts(t *testing.T, pid int) (ports []int) {
	t.Helper()
	files, err := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid))
	require.NoError(t, err)
	sockets := map[string]bool{}
	for _, file := range files {
		target, _ := os.Readlink(file) // it may have been closed
		sockets[target] = true
	}
	for _, protocol := range []string{"tcp", "tcp6", "udp", "udp6"} {
		table, _ := os.ReadFile(fmt.Sprintf("/proc/%d/net/%s", pid, protocol)) // a machine may lack IPv6
		for line := range strings.Lines(string(table)) {
			const local, state, inode, listening = 1, 3, 9, "0A"
			fields := strings.Fields(line)
			if !sockets["socket:["+fields[inode]+"]"] || protocol[:3] == "tcp" && fields[state] != listening {
				continue
			}
			host, hexPort, _ := strings.Cut(fields[local], ":")
			require.Equal(t, "tcp 0100007F", protocol+" "+host)
			port, err := strconv.ParseInt(hexPort, 16, 32)
			require.NoError(t, err)
			ports = append(ports, int(port))
		}
	}
	return ports
}

// openRoutes returns the routes of the manual that answer without a login.
func openRoutes(t *testing.T, addr string) (open []string) {
	t.Helper()
	page, err := os.ReadFile("../docs/generated/routes.md")
	require.NoError(t, err)
	routes := regexp.MustCompile(`(?m)^## ([A-Z]+) (/\S*)`).FindAllStringSubmatch(string(page), -1)
	require.Greater(t, len(routes), 50)
	for _, route := range routes {
		path := regexp.MustCompile(`\{[^}]*\}`).ReplaceAllString(route[2], "t")
		request, err := http.NewRequestWithContext(t.Context(), route[1], "http://"+addr+path, http.NoBody)
		require.NoError(t, err)
		response, err := http.DefaultClient.Do(request)
		require.NoError(t, err)
		require.NoError(t, response.Body.Close())
		if response.StatusCode != http.StatusUnauthorized {
			open = append(open, route[1]+" "+route[2])
		}
	}
	return open
}

// sharedEntries returns what other accounts can open in a directory.
func sharedEntries(t *testing.T, dir string) (shared []string) {
	t.Helper()
	entries, err := os.ReadDir(dir)
	require.NoError(t, err)
	for _, entry := range entries {
		if info, err := entry.Info(); err == nil && info.Mode().Perm()&0o077 != 0 {
			shared = append(shared, entry.Name())
		}
	}
	return shared
}

// TestEveryWayIntoANodeWithUsers tests the list at the top of docs/operations/security.md.
func TestEveryWayIntoANodeWithUsers(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	data, out := filepath.Join(dir, "data"), filepath.Join(dir, "out")
	httpPort, respPort, routePort := reservePort(t), reservePort(t), reservePort(t)
	addr := fmt.Sprint("127.0.0.1:", httpPort)
	shell := func(commands string) *exec.Cmd {
		cmd := exec.CommandContext(t.Context(), "sh", "-ec", "umask 0\n"+commands)
		cmd.Dir, cmd.Env = dir, []string{"PATH=" + os.Getenv("PATH"), "KVNODE_ADDR=" + addr, "KVNODE_TOKEN_FILE=token"}
		return cmd
	}
	mustRun := func(commands string) {
		said, err := shell(commands).CombinedOutput()
		require.NoError(t, err, "%s", said)
	}
	mustRun("mkdir data out; kvnode user add root --admin '*' --token --users users.yaml >token")
	require.NoError(t, os.Mkdir(filepath.Join(data, "journal"), fs.ModePerm)) // as an earlier release or a copy may have left it
	node := shell(fmt.Sprintf("exec kvnode start --data data --users users.yaml --ready-wait 1ms --plain-table files "+
		"--http %s --resp 127.0.0.1:%d --route 127.0.0.1:%d", addr, respPort, routePort))
	require.NoError(t, node.Start())
	defer func() {
		require.NoError(t, node.Process.Kill())
		_ = node.Wait() // it reports the kill
	}()
	mustRun(`kvnode cluster health --wait 1m
kvnode table create t --documents --history 1d; kvnode put t k '{}'
kvnode table create bank --consistency strong; kvnode table create orders --consistency strong --shards 2..4
seq 100000 | kvnode put files numbers -
kvnode backup out/backup; kvnode conflict export -o out/conflicts`)

	ports, named := listeningPorts(t, node.Process.Pid), []int{httpPort, respPort, routePort}
	require.Subset(t, ports, named)
	others := slices.DeleteFunc(ports, func(port int) bool { return slices.Contains(named, port) })
	require.Len(t, others, 1, "the embedded NATS server needs a port for clients")
	_, err := nats.Connect(fmt.Sprint("127.0.0.1:", others[0]), nats.Timeout(scriptTimeout))
	require.ErrorIs(t, err, nats.ErrAuthorization)
	require.ElementsMatch(t, []string{"GET /healthz", "GET /readyz", "GET /v1/statusz"}, openRoutes(t, addr))
	require.Empty(t, sharedEntries(t, data))
	require.Empty(t, sharedEntries(t, out))
}

package memorytest_test

import (
	"context"
	"flag"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/bus/links"
	"github.com/kvnode/kvnode/internal/dev/test/porttest"
)

const mib = 1 << 20

//nolint:gochecknoglobals // flags
var (
	program      = flag.String("kvnode", "", "the binary to test; without it, the tests are skipped")
	limitMiB     = flag.Int("limit", 512, "the --max-memory of each node, in MiB")
	loadDuration = flag.Duration("duration", 5*time.Second, "how long each load lasts")
	profiles     = flag.String("profiles", "", "a folder for the heap profiles and metrics of nodes that exceed the limit (needs curl)")
	slowdown     = flag.Int("slowdown", 1, "multiply the times within which refusals and recovery must come, on a busy machine")
)

// node is one process.
type node struct {
	name, http, resp, dir string
	pid                   int
}

// cluster is nodes on disk, usually three, whose routes go through proxies that can be cut.
type cluster struct {
	names  []string
	nodes  []*node
	links  *links.Links
	client *http.Client
	flags  []string // of every node
	// login is the header Authorization of send, and tokenFile has the same for commands. Both are empty without users.
	login, tokenFile string
	diskMiB          int // the size of each node's own file system, or 0
	// prepare, unless it is nil, creates what the nodes need to be healthy.
	prepare func()
}

func startCluster(t *testing.T) *cluster {
	t.Helper()
	return startWith(t, func(*cluster) {})
}

func startWith(t *testing.T, configure func(*cluster)) *cluster {
	t.Helper()
	if *program == "" {
		t.Skip("run `make memory`")
	}
	c := &cluster{links: links.New(), client: &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 32, DisableCompression: true}}}
	c.names = []string{"a", "b", "c"}
	configure(c)
	t.Cleanup(c.links.Close)
	t.Cleanup(c.client.CloseIdleConnections)
	for _, name := range c.names {
		c.nodes = append(c.nodes, &node{name: name, http: porttest.Reserve(t), resp: porttest.Reserve(t), dir: t.TempDir()})
	}
	for _, n := range c.nodes {
		if c.diskMiB > 0 {
			n.mountDisk(t, c.diskMiB)
		}
		c.start(t, n)
	}
	if c.prepare != nil {
		c.prepare()
	}
	c.awaitHealthy(t)
	return c
}

func (c *cluster) start(t *testing.T, n *node) {
	t.Helper()
	route := porttest.Reserve(t)
	c.links.Attach(n.name, route)
	args := []string{
		"start", "--name", n.name, "--http", n.http, "--resp", n.resp, "--route", route, "--advertise", c.links.Addr(n.name),
		"--data", filepath.Join(n.dir, "data"), "--max-memory", fmt.Sprint(*limitMiB, "MiB"),
	}
	for _, other := range c.nodes {
		if other != n {
			via, err := c.links.Via(n.name, other.name)
			require.NoError(t, err)
			args = append(args, "--join", c.links.Addr(other.name), "--dial", c.links.Addr(other.name)+"="+via)
		}
	}
	log, err := os.Create(filepath.Join(n.dir, "log"))
	require.NoError(t, err)
	defer func() { _ = log.Close() }()
	cmd := exec.CommandContext(t.Context(), *program, append(args, c.flags...)...)
	cmd.Stderr, cmd.SysProcAttr = log, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	require.NoError(t, cmd.Start())
	n.pid = cmd.Process.Pid
	if *profiles != "" {
		go n.saveProfiles(t.Context(), c.login)
	}
	t.Cleanup(func() {
		_ = cmd.Wait() // the test's context has killed it
		if text, err := os.ReadFile(log.Name()); err == nil && t.Failed() {
			t.Logf("the log of %s ends with:\n%s", n.name, text[max(0, len(text)-4000):])
		}
	})
}

// awaitHealthy waits until every node sees all members, and finds nothing wrong with them.
func (c *cluster) awaitHealthy(t *testing.T) {
	t.Helper()
	for _, n := range c.nodes {
		await(t, time.Minute, n.name+" is healthy", func() error {
			for _, other := range c.nodes {
				if r := c.send(t.Context(), n, http.MethodGet, "/v1/cluster/members", nil); !strings.Contains(r.start, `"name":"`+other.name+`"`) {
					return fmt.Errorf("%s is not among the members: %s", other.name, r)
				}
			}
			if out, err := exec.CommandContext(t.Context(), *program, "--addr", n.http, "--token-file", c.tokenFile, "cluster", "health").CombinedOutput(); err != nil {
				return fmt.Errorf("%w: %s", err, out)
			}
			return nil
		})
	}
}

// await fails the test unless try succeeds in time, and returns how long that took.
func await(t *testing.T, within time.Duration, what string, try func() error) time.Duration {
	t.Helper()
	for start := time.Now(); ; <-time.After(200 * time.Millisecond) {
		err := try()
		if err == nil {
			return time.Since(start).Round(100 * time.Millisecond)
		}
		if time.Since(start) > within*time.Duration(*slowdown) {
			require.NoError(t, err, "not in time: %s", what)
		}
	}
}

// checkPeaks compares each node's highest resident size since the last call with the limit. The nodes
// share the pages of the program's file, so each is charged its part of those. A cgroup is more lenient:
// it drops such pages before it kills a process.
func (c *cluster) checkPeaks(t *testing.T) {
	t.Helper()
	var peaks []int
	for _, n := range c.nodes {
		peak := n.statusMiB("VmHWM")
		require.NotZero(t, peak, "%s has exited", n.name)
		peaks = append(peaks, peak)
		if others := n.statusMiB("RssFile") * (len(c.nodes) - 1) / len(c.nodes); peak-others >= *limitMiB {
			t.Errorf("%s has used %d MiB, not counting %d MiB of shared pages", n.name, peak-others, others)
		}
		const resetPeak = "5"
		require.NoError(t, os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", n.pid), []byte(resetPeak), 0))
	}
	t.Logf("peak resident sizes: %v MiB", peaks)
}

// statusMiB returns a size that the kernel reports, or 0 if the process has exited.
func (n *node) statusMiB(field string) int {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.pid))
	_, rest, _ := strings.Cut(string(status), field+":")
	var kib int
	_, _ = fmt.Sscan(rest, &kib)
	return (kib + 1023) >> 10 // a process that is just starting has less than 1 MiB
}

// saveProfiles saves the node's heap profile and metrics when it is above its limit, at most every
// few seconds, until the test ends.
func (n *node) saveProfiles(ctx context.Context, login string) {
	for ; ctx.Err() == nil; <-time.After(20 * time.Millisecond) {
		if n.statusMiB("VmRSS") < *limitMiB {
			continue
		}
		name := filepath.Join(*profiles, fmt.Sprintf("%s-%s-%dMiB", time.Now().Format("150405"), n.name, n.statusMiB("VmRSS")))
		_ = exec.CommandContext(ctx, "curl", "-s", "-H", "Authorization: "+login,
			"-o", name+".pprof", n.http+"/v1/profiles/heap", "-o", name+".txt", n.http+"/metrics").Run()
		<-time.After(3 * time.Second)
	}
}

// awaitIdle waits for a second in which each node takes less than a tenth of a processor.
func (c *cluster) awaitIdle(t *testing.T) {
	t.Helper()
	took := await(t, 30*time.Second, "the nodes are idle", func() error {
		var before []time.Duration
		for _, n := range c.nodes {
			before = append(before, n.processorTime(t))
		}
		<-time.After(time.Second)
		for i, n := range c.nodes {
			if used := n.processorTime(t) - before[i]; used >= 100*time.Millisecond {
				return fmt.Errorf("%s has run for %v in a second", n.name, used)
			}
		}
		return nil
	})
	t.Logf("the nodes are idle after %v", took)
}

func (n *node) processorTime(t *testing.T) (sum time.Duration) {
	t.Helper()
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", n.pid))
	require.NoError(t, err)
	_, afterName, _ := strings.Cut(string(stat), ") ")
	for _, field := range strings.Fields(afterName)[11:13] { // utime and stime, in hundredths of a second
		ticks, err := strconv.Atoi(field)
		require.NoError(t, err)
		sum += time.Duration(ticks) * 10 * time.Millisecond
	}
	return sum
}

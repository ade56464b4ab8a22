package memorytest_test

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"hash/crc32"
	"net/http"
	"net/url"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// documents is a table whose values follow from their numbers, and from what the test has done to them.
type documents struct {
	*cluster

	size, count int
	// Both fields of the first numEdited documents have been set to 1. The first numErased are gone.
	numEdited, numErased int
}

func documentKey(i int) string { return fmt.Sprintf("user%04d/note%07d", i/100, i) }

func (d *documents) value(i, a, b int) []byte {
	return fmt.Appendf(nil, `{"a":%d,"b":%d,"group":%d,"text":"%s"}`, a, b, i/100, d.text(i))
}

// text compresses to a quarter, about as JSON does.
func (d *documents) text(i int) string {
	return strings.Repeat(hex.EncodeToString(randomBytes(uint64(i), (d.size-32)/8)), 4)
}

func (d *documents) current(i int) []byte {
	if i < d.numEdited {
		return d.value(i, 1, 1)
	}
	return d.value(i, 0, 0)
}

func (n *node) client(t *testing.T) *rest.Client {
	t.Helper()
	client, err := rest.NewClient(n.http)
	require.NoError(t, err)
	return client
}

// run runs a command against the node.
func (n *node) run(t *testing.T, args ...string) {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), *program, append([]string{"--addr", n.http}, args...)...).CombinedOutput()
	require.NoError(t, err, "%s", out)
}

func (n *node) status(t *testing.T) kv.Status {
	t.Helper()
	status, err := n.client(t).Status(t.Context())
	require.NoError(t, err)
	return status
}

func (n *node) kill(t *testing.T) {
	t.Helper()
	require.NoError(t, syscall.Kill(n.pid, syscall.SIGKILL))
	_, _ = syscall.Wait4(n.pid, nil, 0, nil) // until then it has its ports
}

func (n *node) awaitReady(t *testing.T) {
	t.Helper()
	client := n.client(t)
	await(t, 3*time.Minute, n.name+" is ready", func() error {
		require.NotZero(t, n.statusMiB("VmSize"), "%s has exited", n.name)
		status, err := client.Status(t.Context())
		if err == nil && !status.Ready {
			return kv.ErrNotReady
		}
		return err
	})
}

// inParallel calls do for the numbers below n, until it fails.
func inParallel(n int, do func(i int) error) error {
	var next atomic.Int64
	var workers sync.WaitGroup
	errs := make([]error, 4)
	for w := range errs {
		workers.Go(func() {
			for i := int(next.Add(1) - 1); i < n && errs[w] == nil; i = int(next.Add(1) - 1) {
				errs[w] = do(i)
			}
		})
	}
	workers.Wait()
	return errors.Join(errs...)
}

func (d *documents) batchSize() int { return 256_000 / d.size }

// putBatch writes the documents from a number on. It tries again if a busy machine makes that fail, but not if memory is full.
func (d *documents) putBatch(ctx context.Context, client *rest.Client, first int) (err error) {
	var batch []kv.KV
	for i := first; i < first+d.batchSize(); i++ {
		batch = append(batch, kv.KV{Key: documentKey(i), Value: d.current(i)})
	}
	for range *slowdown {
		_, err = client.Put(ctx, "notes", batch)
		if err == nil || errors.Is(err, kv.ErrMemoryFull) || errors.Is(err, kv.ErrDiskFull) {
			break
		}
		<-time.After(time.Second)
	}
	return err
}

// verify reads all documents at a node.
func (d *documents) verify(t *testing.T, n *node) {
	t.Helper()
	if d.size >= 10_000 { // decoding them from a scan would take most of the test's time
		require.NoError(t, inParallel(d.count-d.numErased, func(i int) error { return d.verifyOne(t.Context(), n, d.numErased+i) }))
		return
	}
	i := d.numErased
	for e, err := range n.client(t).Scan(t.Context(), "notes", kv.Query{}) {
		require.NoError(t, err)
		require.Equal(t, documentKey(i), e.Key)
		require.True(t, bytes.Equal(d.current(i), e.Value), "%s has %s as %.60s", n.name, e.Key, e.Value)
		i++
	}
	require.Equal(t, d.count, i)
}

func (d *documents) verifyOne(ctx context.Context, n *node, i int) error {
	r := d.send(ctx, n, http.MethodGet, "/v1/tables/notes/keys/"+url.PathEscape(documentKey(i)), nil)
	if r.checksum != crc32.ChecksumIEEE(d.current(i)) {
		return fmt.Errorf("%s has %s as %s", n.name, documentKey(i), r)
	}
	return nil
}

// check ends a phase: the nodes have kept their limit, and no request has waited for another's read.
func (d *documents) check(t *testing.T, phase string) {
	t.Helper()
	for _, n := range d.nodes {
		m := n.status(t).Memory
		require.NotNil(t, m.Scratch, n.name)
		t.Logf("%s: %s has %d MiB of data and %+v, and has run for %v", phase, n.name, m.DataBytes/mib, *m.Scratch, n.processorTime(t))
		if m.Scratch.BlockingReads+m.Scratch.Failures > 0 {
			t.Errorf("%s has had blocking reads or failures", n.name)
		}
	}
	d.checkPeaks(t)
}

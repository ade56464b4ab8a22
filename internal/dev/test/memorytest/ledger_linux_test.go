package memorytest_test

import (
	"context"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"net/http"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/format/resp"
)

// write is a key that a client has tried to create.
type write struct {
	at       *node
	isRedis  bool
	key      string
	size     int
	checksum uint32
	// want is what a read must return: done, absent, or either if the write's result is in doubt.
	want outcome
}

// ledger records the writes that fill the nodes.
type ledger struct {
	mu     sync.Mutex
	writes []*write
}

// randomBytes does not compress, and shares no chunk with the result for another seed.
func randomBytes(seed uint64, size int) []byte {
	var key [32]byte
	copy(key[:], strconv.FormatUint(seed, 10))
	value := make([]byte, size)
	_, _ = rand.NewChaCha8(key).Read(value) // it never fails
	return value
}

// put writes a new key. The protocols and the sizes take turns.
func (l *ledger) put(ctx context.Context, c *cluster, n *node) response {
	sizes := []int{1 << 10, 30 << 10, 200 << 10, 500 << 10, 2 << 20}
	l.mu.Lock()
	i := len(l.writes)
	w := &write{at: n, isRedis: i%2 == 1, key: fmt.Sprint("k", i), size: sizes[i%len(sizes)]}
	l.writes = append(l.writes, w)
	l.mu.Unlock()

	value := randomBytes(uint64(i), w.size)
	w.checksum = crc32.ChecksumIEEE(value)
	r := w.send(ctx, c, n, http.MethodPut, value)
	switch {
	case r.outcome == done:
		w.want = done
	case r.outcome.isRefusal():
		w.want = absent
	}
	return r
}

// send reads, writes or deletes the key.
func (w *write) send(ctx context.Context, c *cluster, n *node, method string, value []byte) response {
	if !w.isRedis {
		return c.send(ctx, n, method, "/v1/tables/filled/keys/"+w.key, value)
	}
	command := [][]byte{[]byte(map[string]string{http.MethodGet: "GET", http.MethodPut: "SET", http.MethodDelete: "DEL"}[method]), []byte(w.key)}
	if value != nil {
		command = append(command, value)
	}
	return sendRedis(ctx, n, "filled-redis", resp.AppendCommand(nil, command...))
}

// ackedBytes returns the size of the values that must exist.
func (l *ledger) ackedBytes() (sum int) {
	for _, w := range l.writes {
		if w.want == done {
			sum += w.size
		}
	}
	return sum
}

// deleteMost deletes two of three keys, each at the node that took it.
func (l *ledger) deleteMost(t *testing.T, c *cluster) {
	t.Helper()
	for i, w := range l.writes {
		if i%3 == 0 || w.want != done {
			continue
		}
		w.want = absent
		await(t, 20*time.Second, "delete "+w.key, func() error {
			r := w.send(t.Context(), c, w.at, http.MethodDelete, nil)
			require.NotEqual(t, memoryFull, r.outcome, "a delete is refused")
			return r.err()
		})
	}
}

// verify waits until every node has all acknowledged writes, and none that was refused or deleted.
func (l *ledger) verify(t *testing.T, c *cluster) {
	t.Helper()
	for _, n := range c.nodes {
		for _, w := range l.writes {
			await(t, time.Minute, fmt.Sprintf("%s has %s as its client was told", n.name, w.key), func() error {
				r := w.send(t.Context(), c, n, http.MethodGet, nil)
				if r.outcome == done && r.checksum == w.checksum && w.want != absent || r.outcome == absent && w.want != done {
					return nil
				}
				return fmt.Errorf("want %q, got %q", w.want, r.outcome)
			})
		}
	}
	t.Logf("all nodes agree with %d writes, which left %d MiB", len(l.writes), l.ackedBytes()/mib)
}

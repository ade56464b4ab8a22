package main

// The benchmarks of the continuous backup, which `make bench-backup` runs once each. Nodes and followers are processes.
//
// Single nodes keep documents of 400 bytes with --documents --history 30d, and the destination is a folder. For the
// CPU time of a write, each write goes to both nodes, at about 20 and 150 writes per second. Each of seven rounds has
// one increment and no full backup. The follower's memory has three rounds with random values, half of them in a
// content table.

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/model/increment"
	"github.com/kvnode/kvnode/kv"
)

const (
	backupCards, backupCardBytes = 10_000, 400
	backupRounds                 = 7
	// followInterval is the default of --interval, so that a round of this length has one increment.
	followInterval = 10 * time.Second
)

// BenchmarkBackupFollowing sends each write to two nodes, of which one is followed, and compares their CPU time.
func BenchmarkBackupFollowing(b *testing.B) {
	for _, numClients := range []int{1, 16} {
		b.Run(fmt.Sprint("clients=", numClients), func(b *testing.B) {
			nodes := []*backupNode{newBackupNode(b, backupCards), newBackupNode(b, backupCards)}
			follower := nodes[1].follow()
			var numWrites atomic.Int64
			clients := make([]operation, numClients)
			for i := range clients {
				clients[i] = func() error {
					n := int(numWrites.Add(1))
					return errors.Join(nodes[n%2].edit(n), nodes[1-n%2].edit(n))
				}
			}
			nodes[0].run(followInterval, clients...) // so that the first measured increment has a whole round's writes
			var costs [2]spread
			var rates spread
			for range backupRounds {
				before, first := []float64{nodes[0].micros(), nodes[1].micros()}, numWrites.Load()
				rates = rates.with(nodes[0].run(followInterval, clients...)[rate])
				for i, n := range nodes {
					costs[i] = costs[i].with((n.micros() - before[i]) / float64(numWrites.Load()-first))
				}
			}
			require.NoError(b, follower.ended())
			entries, err := filepath.Glob(filepath.Join(nodes[1].destination(), "log", "*", "*"))
			require.NoError(b, err)
			require.Greater(b, len(entries), backupRounds, "the follower has not kept up")
			b.Logf("writes per second: %s", rates)
			logPair(b, "µs per write, without and with a follower", costs)
		})
	}
}

// BenchmarkBackupIncrement asks for the same changes at two nodes, of which one has ten times the documents.
func BenchmarkBackupIncrement(b *testing.B) {
	const numEdits = 500
	nodes := []*backupNode{newBackupNode(b, backupCards), newBackupNode(b, 10*backupCards)}
	var costs, sizes [2]spread
	for _, n := range nodes {
		n.increment()
	}
	for round := range backupRounds {
		for i, n := range nodes {
			for edit := range numEdits {
				require.NoError(b, n.edit(1+round*numEdits+edit))
			}
			micros, size, numKeys := n.increment()
			require.Equal(b, numEdits, numKeys)
			costs[i], sizes[i] = costs[i].with(micros), sizes[i].with(float64(size))
		}
	}
	logPair(b, "µs per increment, beside the data and ten times the data", costs)
	logPair(b, "bytes", sizes)
}

// BenchmarkBackupMemory compares the peak memory of followers that copy 64 and 640 MiB, half of which are in a content table.
func BenchmarkBackupMemory(b *testing.B) {
	var peaks [2]spread
	for i, numMebibytes := range []int{32, 320} {
		n := newBackupNode(b, 0)
		_, err := n.clients[0].CreateTable(b.Context(), "plain", kv.TableOptions{})
		require.NoError(b, err)
		n.fillRandomly("plain", numMebibytes, 1<<10)
		n.fillRandomly(contentTable, numMebibytes, 256<<10)
		for range 3 {
			follower := n.follow()
			peaks[i] = peaks[i].with(float64(n.memory()[1].VmHWM) / mebibyte)
			follower.kill()
			n.site.servers = n.site.servers[:1]
			require.NoError(b, os.RemoveAll(n.destination()))
		}
	}
	logPair(b, "MiB of the follower, with the data and ten times the data", peaks)
}

func logPair(b *testing.B, what string, pair [2]spread) {
	b.Helper()
	b.Logf("%s: %s and %s; ratio %s", what, pair[0], pair[1], pair[1].over(pair[0]))
}

// backupNode is a single node with a table of documents and their history.
type backupNode struct {
	contentCluster

	cards    []card
	position increment.Position
}

func newBackupNode(b *testing.B, numCards int) *backupNode {
	b.Helper()
	n := &backupNode{contentCluster: newContentCluster(b, 1, true), cards: newCards(numCards, backupCardBytes)}
	_, err := n.clients[0].CreateTable(b.Context(), table, kv.TableOptions{Documents: true, History: "30d"})
	require.NoError(b, err)
	batch := make([]kv.KV, 500)
	for first := 0; first < numCards; first += len(batch) {
		for i := range batch {
			batch[i] = n.cards[first+i].inTable("a")
		}
		require.NoError(b, n.fill(b.Context(), batch))
	}
	return n
}

func (n *backupNode) fillRandomly(name string, numMebibytes, valueBytes int) {
	batch := make([]kv.KV, mebibyte/valueBytes)
	for m := range numMebibytes {
		for i := range batch {
			batch[i] = kv.KV{Key: keyOf(m*len(batch) + i), Value: newValue(valueBytes)}
		}
		_, err := n.clients[0].Put(n.b.Context(), name, batch)
		require.NoError(n.b, err)
	}
}

// edit changes every document once before it changes any again, which makes the largest increments.
func (n *backupNode) edit(serial int) error {
	const prime = 7919
	c := n.cards[serial*prime%len(n.cards)]
	c.Edits = serial
	return n.fill(n.b.Context(), []kv.KV{c.inTable("a")})
}

// micros returns the CPU time that the node has used.
func (n *backupNode) micros() float64 {
	used, err := processorTime(n.site.pids()[0])
	require.NoError(n.b, err)
	return float64(used.Microseconds())
}

func (n *backupNode) destination() string { return filepath.Join(n.site.dir, "backup") }

// follow starts a follower, and waits for its full backup.
func (n *backupNode) follow() *process {
	cmd := command(n.b.Context(), n.site.Programs.KVNode, "backup", "--follow", n.destination(), "--addr", n.clients[0].Addr())
	follower, err := startProcess(cmd, filepath.Join(n.site.dir, "follower.log"))
	require.NoError(n.b, err)
	n.site.servers = append(n.site.servers, follower)
	n.until(func() bool {
		log, err := os.ReadFile(follower.log)
		require.NoError(n.b, errors.Join(err, follower.ended()))
		require.NotContains(n.b, string(log), "has a problem")
		return bytes.Contains(log, []byte("the backup is current"))
	})
	return follower
}

// increment asks for the changes since its last call, as a follower does.
func (n *backupNode) increment() (micros float64, size, numKeys int) {
	require.NoError(n.b, pause(n.b.Context(), time.Second)) // for the work that the writes have left behind
	asked := increment.Request{Operation: increment.Changes, Since: n.position}
	var answer bytes.Buffer
	before := n.micros()
	require.NoError(n.b, n.clients[0].BackupIncrement(n.b.Context(), &answer, asked))
	micros, size = n.micros()-before, answer.Len()
	for r, err := range increment.Read(&answer) {
		require.NoError(n.b, err)
		switch {
		case r.Entry != nil:
			numKeys++
		case r.Summary != nil:
			n.position = r.Summary.Position
		}
	}
	return micros, size, numKeys
}

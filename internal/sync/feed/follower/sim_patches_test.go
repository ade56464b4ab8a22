package follower_test

// The simulations with values that travel as patches. Some patches are damaged, some cores remember few values, and
// some give a device's fetch the wrong source. Patches are lost with their connections.

import (
	"bytes"
	"context"
	"fmt"
	"strconv"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/internal/sync/feed/publisher"
	"github.com/kvnode/kvnode/kv"
)

func TestReplicasAndDevicesStayConsistentWithPatches(t *testing.T) {
	counts := map[string]int{}
	for seed := range testsize.Pick[uint64](16, 160) {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(seed, new(publisher.Metrics))
			w.patches = &patchFaults{damages: seed%8 >= 4, counts: counts}
			if w.ringBytes *= 16; seed%3 == 1 {
				w.sourceBytes = 2 << 10
			}
			for _, c := range w.cores {
				c.restartLocked()
			}
			play := w.play
			if seed%2 == 1 {
				w.hasLarge, play = seed%4 == 1, (&deviceWorld{world: w, counts: counts, disk: newDisk()}).play
			}
			require.NoError(t, play(t.Context()), "seed %d", seed)
		})
		if t.Failed() {
			return
		}
	}
	t.Log(counts)
	for _, what := range []string{"patches", "damaged patches", "connections that a patch ends", "fetches with a source"} {
		require.Positive(t, counts[what], "no %s", what)
	}
}

// patchFaults is set in a world with patches. world.mu guards the counts.
type patchFaults struct {
	damages bool
	counts  map[string]int
}

// patchStart is how a patch between two documents begins: the kind of checksum, and the two lengths of 600.
const patchStart = "\x02\xd8\x04\xd8\x04"

// document returns the value of a version in a world with patches.
func document(version int) []byte {
	return fmt.Appendf(nil, "%-290d%-300d%10s", version, version, "end")
}

// versionOf returns the version of a value, or -1 for a document that no core has had.
func versionOf(value []byte) int {
	number, _, isDocument := bytes.Cut(value, []byte(" "))
	version, _ := strconv.Atoi(string(number))
	if isDocument && !bytes.Equal(value, document(version)) {
		return -1
	}
	return version
}

func (w *world) asDocument(e *kv.Entry) *kv.Entry {
	if w.patches != nil && e.Exists() {
		e.Value = document(versionOf(e.Value))
		e.Siblings[0].Value = e.Value
	}
	return e
}

func (w *world) countPatchesLocked(what string, n int) {
	if w.patches != nil {
		w.patches.counts[what] += n
	}
}

// mayDamage may change the checksum of a packet's first patch.
func (l *link) mayDamage(packet []byte) {
	at := bytes.Index(packet, []byte(patchStart))
	if l.patches == nil || at < 0 || at+len(patchStart) == len(packet) {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.countPatchesLocked("patches", bytes.Count(packet, []byte(patchStart)))
	if l.patches.damages && l.random.IntN(10) == 0 {
		packet[at+len(patchStart)]++
		l.countPatchesLocked("damaged patches", 1)
	}
}

// FindValue has lost a third of the earlier values, and may return the wrong one for another third.
func (c *core) FindValue(_ context.Context, _ feed.Table, _, _ string, isWanted func([]byte) bool) []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	for version := range c.applied[eventual] + 1 {
		switch {
		case version%3 == 0 || !isWanted(document(version)):
		case version%3 == 1 && c.patches.damages:
			return document(c.applied[eventual])
		default:
			return document(version)
		}
	}
	return nil
}

func (w *world) noteFetchLocked(r feed.EntryRequest) {
	switch {
	case !r.ReadsPatches:
		w.countPatchesLocked("fetches without patches", 1)
	case r.Copy != 0 || r.Pending != 0:
		w.countPatchesLocked("fetches with a source", 1)
	}
}

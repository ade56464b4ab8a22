package engine

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// After a power cut nobody has what an incarnation wrote into the table in memory, and everybody waits for it.
func TestTableInMemoryDoesNotKeepTheDead(t *testing.T) {
	f := newTestCluster(t, "a", "b")
	f.run(6 * time.Second)
	f.create("a", "disc", TableOptions{Storage: OnDisk})
	f.create("a", "memory", TableOptions{})
	f.run(time.Second)
	f.put("a", "disc", "k", "v1")
	f.put("a", "memory", "k", "m1")
	f.run(time.Second)
	gone := f.core("a").cfg.Actor
	f.restart("a")
	f.run(90 * time.Second)
	rec, isRecorded := f.core("b").store.retirement(gone)
	require.True(t, isRecorded && !rec.Retired, "what it wrote stands")

	f.kill("a", "b")
	f.start("a")
	f.start("b")
	f.run(10 * time.Second)
	f.put("b", "disc", "k", "v2")
	f.run(5 * time.Minute)
	for _, name := range []string{"a", "b"} {
		rec, _ = f.core(name).store.retirement(gone)
		require.True(t, rec.Retired, "at %s nothing is left of it", name)
		require.Equal(t, "v2", f.values(name, "disc", "k"))
	}
}

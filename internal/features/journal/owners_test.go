package journal_test

import (
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/features/journal"
	"github.com/kvnode/kvnode/kv"
)

func TestAnOwnerLosesItsOwnEntriesFirst(t *testing.T) {
	const limit = 200_000
	for name, c := range map[string]struct {
		cfg                    journal.Config
		numOwners, size, count int
	}{
		"beyond its limit": {journal.Config{}, 1, 10_000, 100},
		"with full files":  {journal.Config{MaxBytes: 1 << 20}, 10, 10_000, 200},
		"with full index":  {journal.Config{Memory: memlimit.New(16 << 20)}, 3, 1, 600},
		"with full memory": {journal.Config{Memory: memlimit.New(256 << 20)}, 10, 50_000, 100},
	} {
		t.Run(name, func(t *testing.T) {
			c.cfg.Owner = func(_, key string) (string, int64) { return key, limit }
			r := newRig(t, c.cfg)
			isOnDisk := name != "with full memory"
			add := func(id, key string, size int) {
				r.position++
				r.now = r.now.Add(time.Millisecond)
				r.Add(journal.Head{ID: id, Table: "t", Key: key, Epoch: 1, Position: r.position, Rank: journal.Merged}, &kv.Conflict{Value: noise(size)}, isOnDisk)
			}
			add("honest", "anna/", 100)
			for i := range c.count {
				add(strconv.Itoa(i), fmt.Sprint(i%c.numOwners, "/"), c.size)
				if i == c.count/2 && isOnDisk {
					r.reopen()
				}
			}
			require.Positive(t, r.NumEvicted())
			require.Subset(t, r.ids(), []string{"honest", strconv.Itoa(c.count - 1)})
			_, size := r.files()
			require.Less(t, size, int64(c.numOwners*limit*11/10))
		})
	}
}

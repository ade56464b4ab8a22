package content_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/features/content"
	"github.com/kvnode/kvnode/internal/features/content/chunkstore"
	"github.com/kvnode/kvnode/kv"
)

// reclaimingDisk is full until a time.
type reclaimingDisk struct {
	*chunkstore.Memory

	until time.Time
}

func (d reclaimingDisk) Free() int64 {
	if time.Now().Before(d.until) {
		return 0
	}
	return chunkstore.Unlimited
}

func TestSecondPlanWaitsForTheSpaceOfReplacedTables(t *testing.T) {
	for delay, want := range map[time.Duration]error{time.Minute: nil, time.Hour: kv.ErrDiskFull} {
		synctest.Test(t, func(t *testing.T) {
			_, a, _ := newPair()
			p := a.restartWith(func(c *content.Config) {
				c.Scheduler = content.Goroutines{}
				c.Store, _ = chunkstore.Open(reclaimingDisk{Memory: a.files, until: time.Now().Add(delay)}, 0, nil)
			})
			dropsFirst, err := p.ReplanRoom(t.Context(), []content.Incoming{replacing("t", "1")}, nil)
			require.ErrorIs(t, err, want)
			require.Empty(t, dropsFirst)
		})
	}
}

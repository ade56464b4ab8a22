package strong

// Keeping the shards' time across a graceful restart.
//
// A shard's time advances only by what some replica can prove to have passed since the last log entry;
// see shard/time.go. If all replicas restart, none remembers that. So a node that stops gracefully
// records how old its logs are, and its replicas continue from there.
//
// The time for which the node was down counts too if the machine has kept running, because its uptime is
// monotonic. That time is also capped by the wall clock's, in case the disk has moved between clones of
// one virtual machine. A wall clock alone never proves anything.
//
// The record is never deleted. After a later crash it merely understates the ages.

import (
	"time"

	"github.com/kvnode/kvnode/internal/strong/internal/codec"
	"github.com/kvnode/kvnode/internal/strong/shard"
)

// stopRow is the key of the stopRecord.
const stopRow = "ns"

// uptimeResolution is how much Uptime.Elapsed may be rounded down.
const uptimeResolution = 10 * time.Millisecond

// Uptime is a reading of a monotonic clock that outlives the process. It is for internal use.
type Uptime struct {
	// Boot identifies this run of the machine. It is empty if the clock cannot be read.
	Boot    string
	Elapsed time.Duration
	// Wall is the wall clock at the same time.
	Wall shard.Time
}

// since returns how much time has certainly passed since an earlier reading.
func (u Uptime) since(earlier Uptime) time.Duration {
	if u.Boot == "" || u.Boot != earlier.Boot {
		return 0
	}
	return max(min(u.Elapsed-earlier.Elapsed-uptimeResolution, time.Duration(u.Wall-earlier.Wall)), 0)
}

// stopRecord is what a node knew of the time when it last stopped gracefully.
type stopRecord struct {
	at   Uptime
	ages []shard.LogAge
}

func (r *stopRecord) code(c *codec.Coder) {
	c.Format(format)
	codec.Bytes(c, &r.at.Boot)
	codec.Number(c, &r.at.Elapsed)
	codec.Number(c, &r.at.Wall)
	codec.List(c, &r.ages, (*shard.LogAge).Code)
}

func (c *Core) readUptime() Uptime {
	if c.uptime == nil {
		return Uptime{}
	}
	return (*c.uptime)()
}

// saveAges writes the stopRecord, if any key has an expiry time. It is repeated on each tick for as
// long as the node is stopping.
func (c *Core) saveAges() {
	var r stopRecord
	for _, g := range c.groups {
		if g.replica == nil {
			continue
		}
		if age, matters := g.replica.LogAge(); matters {
			r.ages = append(r.ages, age)
		}
	}
	if len(r.ages) == 0 || c.err != nil {
		return
	}
	r.at = c.readUptime()
	if saved := saveRow(c.host.Disc, stopRow, r.code); c.agesSaved == 0 {
		c.agesSaved = saved
	}
}

// loadAges gives the replicas the ages of the stopRecord. The monotonic time must be 0.
func (c *Core) loadAges() error {
	var r stopRecord
	if err := loadRow(c.host.Disc, stopRow, r.code); err != nil || len(r.ages) == 0 {
		return err
	}
	downtime := c.readUptime().since(r.at)
	for _, age := range r.ages {
		if g := c.findGroup(age.Group.Shard); g != nil && g.replica != nil {
			g.replica.RestoreLogAge(age, downtime)
		}
	}
	return nil
}

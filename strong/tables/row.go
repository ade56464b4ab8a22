package tables

import (
	"strconv"
	"time"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/strong/internal/codec"
	"github.com/kvnode/kvnode/strong/shard"
)

// absent is the context of a key that does not exist.
const absent = "0"

// row is the result of reading a key. If it exists with version 0, it is the transaction's own
// write.
type row struct {
	shard.Entry
	exists, isPersistent bool
}

func (r *row) code(c *codec.Coder) {
	codec.Bytes(c, &r.Key)
	codec.Bytes(c, &r.Value)
	codec.Number(c, &r.Version)
	codec.Number(c, &r.Ends)
	c.Bool(&r.exists)
	c.Bool(&r.isPersistent)
}

func (r *record) row(e shard.Entry, exists bool) row {
	return row{e, exists, e.Version != 0 && e.Ends == 0 && r.options.TTL != ""}
}

func (r *row) number() (int64, error) { return kv.Entry{Key: r.Key.Name(), Value: r.Value}.Number() }

func (s *Store) entry(r row) kv.Entry {
	if !r.exists {
		return kv.Entry{Key: r.Key.Name(), Deleted: true, Context: absent}
	}
	e := kv.Entry{Key: r.Key.Name(), Value: r.Value, State: kv.Single, Persistent: r.isPersistent}
	if e.Value == nil {
		e.Value = []byte{}
	}
	if r.Version != 0 {
		e.Context = contextOf(r.Version)
	}
	if r.Ends != 0 {
		e.TTL, e.Expires = s.expiryOf(r.Ends)
	}
	e.Siblings = []kv.Version{{Value: e.Value, Dot: e.Context, Expires: e.Expires}}
	return e
}

// expiryOf converts an expiry time of the shard into the remaining time to live, and a time on the
// local clock.
func (s *Store) expiryOf(expires shard.Time) (time.Duration, time.Time) {
	left := max(s.clock.until(expires), kv.MinTTL).Round(time.Millisecond)
	return left, time.Now().Add(left).UTC().Round(time.Millisecond)
}

func contextOf(v shard.Version) string { return strconv.FormatUint(uint64(v), 10) }

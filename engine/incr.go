package engine

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/catalogue"
	"github.com/kvnode/kvnode/engine/replica"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/kv/counter"
)

// counterHandler is the built-in handler whose tables hold the lines of package counter.
const counterHandler = "counter"

// errUnjudged is a home's answer where it takes a handler to say which number stands at a key.
var errUnjudged = errors.New("the key has siblings")

// Incr adds to the number at a key, at its home, and returns the sum; see [kv.Updater]. In a table
// whose handler is the built-in counter the value is the lines of package counter, and what both
// sides of a split have counted adds up. In others it is the decimal number.
func (e *Engine) Incr(ctx context.Context, table, key string, by int64, opts ...WriteOption) (kv.Counted, error) {
	o := GatherOptions(opts...)
	t, err := e.updatable(ctx, table, key, o, "counting")
	if err != nil {
		return kv.Counted{}, err
	}
	what := taskOf(t, o).lasting(ttlOf(t, o))
	what.Verb, what.By, what.Limits = verbCount, by, o.TTL != nil
	r := newErrand(t, what, replica.Write{Key: key})
	if err := e.runErrand(ctx, r); err != nil {
		return kv.Counted{}, err
	}
	if errors.Is(r.last.err, errUnjudged) {
		return e.incrJudged(ctx, t, key, what)
	}
	written, err := e.outcome(ctx, t, r)
	return kv.Counted{Written: written, Number: r.last.count}, err
}

// incrJudged counts on from what the handler, or the policy, makes of siblings.
func (e *Engine) incrJudged(ctx context.Context, t *table, key string, what task) (out kv.Counted, err error) {
	out.Written, err = e.update(ctx, t, key, task{Level: what.Level}, func(there Entry) (next replica.Write, err error) {
		if there.State == Unavailable {
			return next, errUnavailable
		}
		if !isDecided(there) {
			return next, fmt.Errorf("key %.64q: %w: it has %d versions that nobody has merged: put the right number, or give the table a handler such as max",
				key, ErrConflict, len(there.Siblings))
		}
		next = replica.Write{Ends: what.endOfCount(e.core.endAfter(cmp.Or(what.Lasts, kv.Forever)), momentAt(there.Expires), there.Exists())}
		if !there.Exists() {
			there.Value = []byte("0")
		}
		if next.Value, out.Number, err = addDecimal(there.Value, what.By); err == nil && what.By == 0 {
			return next, kv.ErrLeaveKey
		}
		return next, notNumber(key, err)
	})
	return out, err
}

// isDecided says whether the value of an entry stands for all its siblings.
func isDecided(e Entry) bool { return e.State == Single || e.State == Resolved }

// isCounter says whether a table has that handler, or will as soon as its record has arrived. One that
// is just called so has not asked for it.
func (s *space) isCounter(t *table) bool {
	if rec, ok := s.handler(t); ok {
		return rec.Plugin == counterHandler
	}
	return t.options.Handler == counterHandler && t.name != counterHandler
}

// countLocked makes the write of a request that of the sum, and returns that.
func (g *ground) countLocked(t *table, r *request, isCounter bool, now replica.Instant) (sum int64, err error) {
	w := &r.ws[0]
	rep := t.partition(w.Key).rep
	versions := collapse(t.shown(replica.Canonical(replica.Unexpired(rep.Get(w.Key), now))))
	w.Ends = r.endOfCount(w.Ends, replica.ExpiryOf(versions), len(versions) > 0)
	switch {
	case isCounter:
		w.Value, sum, err = g.addLine(rep, versions, r.By)
	case len(versions) > 1:
		return 0, errUnjudged
	case len(versions) == 0:
		w.Value, sum, err = addDecimal([]byte("0"), r.By)
	default:
		w.Value, sum, err = addDecimal(versions[0].Value, r.By)
	}
	return sum, notNumber(w.Key, err)
}

// endOfCount is when a key ends on which somebody counts: counting prolongs nothing.
func (t task) endOfCount(given, there replica.Instant, exists bool) replica.Instant {
	if !exists || t.Limits && there.IsNever() {
		return given
	}
	return there
}

func addDecimal(value []byte, by int64) (next []byte, sum int64, err error) {
	n, ok := counter.Plain(value)
	switch sum = n + by; {
	case !ok && bytes.HasPrefix(value, []byte("@")):
		return nil, 0, fmt.Errorf("%.32q may be the lines of a counter, and the table's handler is not %s", value, counterHandler)
	case !ok:
		return nil, 0, fmt.Errorf("%.32q is no whole number of 64 bits", value)
	case sum < n != (by < 0):
		return nil, 0, fmt.Errorf("%d and %d: %w", n, by, counter.ErrRange)
	}
	return strconv.AppendInt(nil, sum, 10), sum, nil
}

// maxCounterBytes bounds the lines that the step reads, under the lock of their partition.
const maxCounterBytes = 256 << 10

// addLine merges the versions of a counter, and counts on the line of this incarnation.
func (g *ground) addLine(rep *replica.Replica, versions []replica.Version, by int64) (next []byte, sum int64, err error) {
	var all []counter.Counter
	room := maxCounterBytes
	for _, v := range versions {
		if room -= len(v.Value); room < 0 {
			return nil, 0, fmt.Errorf("its lines have more than %d KiB", maxCounterBytes>>10)
		}
		c, err := counter.Parse(v.Value, uint64(v.Stamp))
		if err != nil {
			return nil, 0, err
		}
		all = append(all, c)
	}
	c := counter.Merge(all)
	if err := c.Add(g.cfg.Actor.Origin(), uint64(g.stamp()), by); err != nil {
		return nil, 0, err
	}
	c.Fold(func(origin uint64) bool { return g.hasCounted(rep, origin) })
	sum, err = c.Number()
	return c.Bytes(), sum, err
}

// hasCounted says whether an incarnation is over, and all that it has counted is in a replica.
func (g *ground) hasCounted(rep *replica.Replica, origin uint64) bool {
	v := g.published.Load()
	return origin != g.cfg.Actor.Origin() &&
		!slices.ContainsFunc(v.known, func(m catalogue.Member) bool { return m.Actor.Origin() == origin }) &&
		!slices.ContainsFunc(rep.Actors(), func(a clock.Actor) bool { return a.Origin() == origin && !rep.IsClosed(a) })
}

func notNumber(key string, why error) error {
	if why == nil {
		return nil
	}
	return fmt.Errorf("key %.64q: %w: %w", key, kv.ErrNotNumber, why)
}

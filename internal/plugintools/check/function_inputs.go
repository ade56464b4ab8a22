package check

import (
	"iter"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/kvnode/kvnode/internal/features/functions"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/plugins"
)

// callCorpus is the material for generated calls.
type callCorpus struct {
	// given has at least one call of each function.
	given []functions.Call
	// args holds each function's arguments, and values the values of keys.
	args   map[functions.Kind]*corpus
	values *corpus
}

// newCallCorpus learns from the given calls. A function that has none gets arbitrary ones.
func newCallCorpus(given []functions.Call, kinds []functions.Kind) *callCorpus {
	c := &callCorpus{given: given, args: map[functions.Kind]*corpus{}, values: emptyCorpus()}
	for _, kind := range kinds {
		c.args[kind] = emptyCorpus()
	}
	for _, call := range given {
		c.args[call.Kind].learn(call.Input.Arg)
		for _, r := range call.Input.Records {
			if !r.IsAbsent {
				c.values.learn(r.Value)
			}
		}
	}
	c.values.fillIfEmpty()
	for _, kind := range kinds {
		if len(c.args[kind].values) == 0 {
			records := []functions.Record{{Key: "key", Value: c.values.values[0]}}
			c.given = append(c.given, functions.Call{Kind: kind, Input: functions.Input{Now: time.UnixMilli(0), Records: records}})
			c.args[kind].fillIfEmpty()
		}
	}
	return c
}

// isPossible reports whether a node would pass a call to a function.
func isPossible(c functions.Call) bool {
	seen := map[string]bool{}
	for _, r := range c.Input.Records {
		if r.Key == "" || len(r.Key) > kv.MaxKeyBytes || seen[r.Key] {
			return false
		}
		seen[r.Key] = true
	}
	return len(seen) > 0 && !c.IsNotFound()
}

// callGenerator generates the calls for one property. Some of them are calls that no node would
// make; see isPossible.
type callGenerator struct {
	generator *generator
	calls     *callCorpus
	// lastWrites points to the writes of the call that was generated last.
	lastWrites *[]functions.Write
}

// from returns a generator of values from a corpus, with the same random stream.
func (g *callGenerator) from(c *corpus) *generator {
	other := *g.generator
	other.corpus = c
	return &other
}

// after yields the given calls, followed by generated ones. It generates each by applying next to
// the previous call.
func (g *callGenerator) after(given []functions.Call, next func(previous functions.Call) functions.Call) iter.Seq[functions.Call] {
	return chain(slices.Values(given), func(yield func(functions.Call) bool) {
		c := given[len(given)-1]
		for range g.generator.runs {
			if c = next(c); !yield(c) {
				return
			}
		}
	})
}

// walkLength is the mean number of generated calls that follow each other on the same keys.
const walkLength = 8

// usual yields the given calls, and then random walks. Each walk starts at a variation of a given
// call, and continues on what the function wrote.
func (g *callGenerator) usual() iter.Seq[functions.Call] {
	return g.after(g.calls.given, func(previous functions.Call) functions.Call {
		c := g.variation()
		if len(c.Input.Records) == len(previous.Input.Records) && !g.generator.oneIn(walkLength) {
			c.Input.Now = g.near(previous.Input.Now)
			c.Input.Records = previous.Next(*g.lastWrites, c.Input.Now)
		}
		return c
	})
}

// variation returns a given call with another time and seed, and some mutations.
func (g *callGenerator) variation() functions.Call {
	r := g.generator
	c := cloneCall(pick(r.Rand, g.calls.given))
	c.Input.Now, c.Input.Seed = g.near(c.Input.Now), r.Uint64()
	if r.oneIn(2) {
		c.Input.Arg = g.from(g.calls.args[c.Kind]).value()
	}
	for i := range c.Input.Records {
		switch record := &c.Input.Records[i]; r.IntN(6) {
		case 0:
			*record = functions.Record{Key: record.Key, IsAbsent: true}
		case 1, 2:
			record.Value, record.IsAbsent = g.from(g.calls.values).value(), false
		}
	}
	return c
}

// near returns a time up to about a day after t, or sometimes before it.
func (g *callGenerator) near(t time.Time) time.Time {
	millis := g.generator.Int64N(1 << g.generator.IntN(27))
	if g.generator.oneIn(8) {
		millis = -millis
	}
	return time.UnixMilli(min(max(t.UnixMilli()+millis, 0), int64(plugins.MaxExpires)))
}

// hostile yields each edge case as an argument and as a value, a call with the fewest and with the
// most keys, and then calls with one random hostile part.
func (g *callGenerator) hostile() iter.Seq[functions.Call] {
	var given []functions.Call
	for _, edge := range g.generator.edgeCases() {
		arg, value := g.variation(), g.variation()
		arg.Input.Arg = edge
		g.setValue(value, edge)
		given = append(given, arg, value)
	}
	for _, c := range g.calls.given[:min(len(g.calls.given), g.generator.runs)] {
		given = append(given, withKeys(c, 1), withKeys(c, kv.MaxCallKeys))
	}
	return g.after(given, func(functions.Call) functions.Call { return g.corrupted(g.variation()) })
}

// corrupted makes one part of c hostile.
func (g *callGenerator) corrupted(c functions.Call) functions.Call {
	r, values := g.generator, g.from(g.calls.values)
	record := &c.Input.Records[r.IntN(len(c.Input.Records))]
	switch r.IntN(7) {
	case 0:
		c.Input.Arg = g.from(g.calls.args[c.Kind]).hostile()
	case 1:
		c.Input.Arg = g.withEdgeNumber(c.Input.Arg)
	case 2:
		g.setValue(c, values.hostile())
	case 3:
		g.setValue(c, g.withEdgeNumber(values.value()))
	case 4:
		record.Key = string(r.bytes(1 + r.IntN(kv.MaxKeyBytes)))
	case 5:
		c.Input.Now = time.UnixMilli(pick(r.Rand, []int64{0, 1 << 31, 1 << 32, 1_800_000_000_000, int64(plugins.MaxExpires)}))
	default:
		record.Value, record.IsAbsent = values.value(), false
		record.TTL = pick(r.Rand, []time.Duration{kv.MinTTL, time.Second, kv.MaxTTL})
	}
	return c
}

// setValue changes a random key of c in place.
func (g *callGenerator) setValue(c functions.Call, value []byte) {
	record := &c.Input.Records[g.generator.IntN(len(c.Input.Records))]
	record.Value, record.IsAbsent = value, false
}

// withEdgeNumber replaces a number in text with one that is known to break arithmetic.
func (g *callGenerator) withEdgeNumber(text []byte) []byte {
	skip := g.generator.IntN(len(text) + 1)
	if !strings.ContainsAny(string(text[skip:]), "0123456789") {
		skip = 0
	}
	from, to := digits(string(text[skip:]))
	edge := pick(g.generator.Rand, []string{
		"0", "-1", "2147483647", "4294967296", "9223372036854775807", "-9223372036854775808", "18446744073709551615",
	})
	return slices.Concat(text[:skip+from], []byte(edge), text[skip+to:])
}

// everyKind yields some usual and some hostile calls.
func (g *callGenerator) everyKind() iter.Seq[functions.Call] {
	half := *g
	half.generator = g.from(g.generator.corpus)
	half.generator.runs = max(1, g.generator.runs/2)
	return chain(half.usual(), half.hostile())
}

// cloneCall returns a copy of c whose records can be changed.
func cloneCall(c functions.Call) functions.Call {
	c.Input.Records = slices.Clone(c.Input.Records)
	return c
}

// withKeys returns c with n keys. Further keys are like its own.
func withKeys(c functions.Call, n int) functions.Call {
	own := c.Input.Records
	c.Input.Records = make([]functions.Record, n)
	for i := range n {
		if c.Input.Records[i] = own[i%len(own)]; i >= len(own) {
			c.Input.Records[i].Key += strconv.Itoa(i)
		}
	}
	return c
}

// smallerCalls yields the calls that are one step simpler.
func smallerCalls(c functions.Call) iter.Seq[functions.Call] {
	edited := func(edit func(in *functions.Input)) functions.Call {
		clone := cloneCall(c)
		edit(&clone.Input)
		return clone
	}
	var plain []functions.Call
	for n := 1; n < len(c.Input.Records); n++ {
		plain = append(plain, withKeys(c, n))
	}
	if c.Input.Seed != 0 {
		plain = append(plain, edited(func(in *functions.Input) { in.Seed = 0 }))
	}
	if c.Input.Now.UnixMilli() != 0 {
		plain = append(plain, edited(func(in *functions.Input) { in.Now = time.UnixMilli(0) }))
	}
	shorter := []iter.Seq[functions.Call]{changed(c.Input.Arg, func(arg []byte) functions.Call {
		return edited(func(in *functions.Input) { in.Arg = arg })
	})}
	for i, r := range c.Input.Records {
		if r.TTL != 0 {
			plain = append(plain, edited(func(in *functions.Input) { in.Records[i].TTL = 0 }))
		}
		shorter = append(shorter, changed(r.Value, func(value []byte) functions.Call {
			return edited(func(in *functions.Input) { in.Records[i].Value = value })
		}), changed([]byte(r.Key), func(key []byte) functions.Call {
			return edited(func(in *functions.Input) { in.Records[i].Key = string(key) })
		}))
	}
	return chain(slices.Values(plain), chain(shorter...))
}

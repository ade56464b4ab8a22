package check

// The property write-size. As for the property size, all ways to grow the given writes are tried at a small size, and
// the costliest then run at the size of the plugin's largest value.

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/internal/model/pluginlimits"
	"github.com/kvnode/kvnode/internal/model/writecheck"
	"github.com/kvnode/kvnode/internal/plugintools/grow"
)

// maxLargeWrites is how many writes are grown to the full size.
const maxLargeWrites = 8

// writeTrial is one way to grow a write, and its fuel at a small size.
type writeTrial struct {
	given writecheck.Write
	// way is nil if the write is large enough as it is.
	way  *grow.Way
	fuel uint64
}

// at returns the write with values of about the given size, or unchanged if it cannot be grown.
func (t writeTrial) at(size int) writecheck.Write {
	w := t.given
	if t.way == nil {
		return w
	}
	grown := t.way.To(size)
	if grown != nil && len(w.Before) > 0 {
		w.Before = grown[0]
	}
	if grown != nil && len(w.After) > 0 {
		w.After = grown[1]
	}
	return w
}

func largestValue(w writecheck.Write) int { return max(len(w.Before), len(w.After)) }

func (c *writeChecker) examineSize(ctx context.Context) (Property, error) {
	maxBytes := pluginlimits.DefaultValueBytes
	if declared := c.checker.declared; declared != nil {
		maxBytes = cmp.Or(declared.MaxValueBytes, maxBytes)
	}
	p := Property{
		Name: "write-size", Needed: true, State: NotApplicable,
		Rule: fmt.Sprintf("the check neither traps nor runs out of fuel on values of max_value_bytes, which is %d", maxBytes),
		Note: "not checked: no write could be grown to this size",
	}
	trials, err := c.costliest(ctx, maxBytes)
	var maxFuel uint64
	for _, t := range trials {
		w := t.at(maxBytes)
		d, err := c.call(ctx, w)
		switch {
		case err != nil:
			return p, err
		case d.trap != "":
			p.Count++
			p.State, p.Problem = Broken, truncate(fmt.Sprintf("values of %d bytes: %s", largestValue(w), d.trap), maxProblem)
			p.Note = ""
			return p, nil
		case largestValue(w) > maxBytes/2:
			p.Count++
			maxFuel = max(maxFuel, d.fuel)
			p.State, p.Note = Held, fmt.Sprintf("a check takes at most %d units of fuel", maxFuel)
		}
	}
	return p, err
}

// trials returns the ways to grow the given writes. The first way of each write comes before any second one.
func (c *writeChecker) trials(maxBytes int) []writeTrial {
	byRank := make([][]writeTrial, maxTrials)
	for _, w := range c.given {
		if largestValue(w) >= maxBytes/10*9 {
			byRank[0] = append(byRank[0], writeTrial{given: w})
			continue
		}
		ways := grow.Ways([][]byte{w.Before, w.After})
		for i := range min(len(ways), maxTrials) {
			byRank[i] = append(byRank[i], writeTrial{given: w, way: &ways[i]})
		}
	}
	all := slices.Concat(byRank...)
	return all[:min(len(all), maxTrials)]
}

// costliest returns the trials that use the most fuel, or the first that traps.
func (c *writeChecker) costliest(ctx context.Context, maxBytes int) ([]writeTrial, error) {
	trials, limit := c.trials(maxBytes), c.checker.spent+maxTrialFuel
	for i := 0; i < len(trials) && c.checker.spent < limit; i++ {
		t := &trials[i]
		w := t.at(min(2*largestValue(t.given)+trialBytes, maxBytes))
		d, err := c.call(ctx, w)
		if err != nil || d.trap != "" {
			return []writeTrial{{given: w}}, err
		}
		t.fuel = d.fuel
	}
	slices.SortStableFunc(trials, func(a, b writeTrial) int { return cmp.Compare(b.fuel, a.fuel) })
	return trials[:min(len(trials), maxLargeWrites)], nil
}

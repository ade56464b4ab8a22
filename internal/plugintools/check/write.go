package check

// The properties of check_write. Only the node that accepts a write runs it, so it need not be deterministic.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"strings"

	"github.com/kvnode/kvnode/internal/base/format/jsonchanges"
	"github.com/kvnode/kvnode/internal/model/writecheck"
	"github.com/kvnode/kvnode/internal/plugintools/fixture"
	"github.com/kvnode/kvnode/plugins"
)

// writeChecker is the state of the test of a module's check_write.
type writeChecker struct {
	checker *checker
	module  *plugins.Module
	given   []writecheck.Write
	corpus  *corpus
}

// decision is how one call of check_write ended. The write is accepted if it has neither a refusal nor a trap.
type decision struct {
	refusal, trap string
	fuel          uint64
}

// examineWrites returns the properties of check_write, if the module exports it or has fixtures for it.
func (k *checker) examineWrites(ctx context.Context, fixtures, recorded []fixture.Case) ([]Property, error) {
	m, ok := k.subject.Reused.(*plugins.Module)
	hasCheck := ok && m.ChecksWrites()
	if !hasCheck && len(fixtures) == 0 {
		return nil, nil
	}
	expectations, err := k.examineFixtures(ctx, "write-fixtures", fixtures)
	if err != nil || !hasCheck {
		return []Property{expectations}, err
	}
	accepted, err := fixture.Accepted(ctx, m, append(fixtures, recorded...))
	if err != nil {
		return nil, err
	}
	c := &writeChecker{checker: k, module: m}
	c.given, c.corpus = writeCorpus(accepted, k.corpus)
	usual, errUsual := c.examineTraps(ctx, "write-traps", (*writeGenerator).usual,
		"the check neither traps nor runs out of fuel on writes like the fixtures, creations and deletes")
	hostile, errHostile := c.examineTraps(ctx, "write-hostile", (*writeGenerator).hostile,
		"the check neither traps nor runs out of fuel on any key, user or time, or any values up to 16 KiB")
	size, errSize := c.examineSize(ctx)
	combined, errCombined := c.examineCombined(ctx)
	return []Property{usual, hostile, size, expectations, combined}, cmp.Or(errUsual, errHostile, errSize, errCombined)
}

// fault returns the trap, or a refusal that can only be a bug. It returns "" if there is neither.
func (d decision) fault() string { return cmp.Or(d.trap, missingGlobal(d.refusal)) }

func (c *writeChecker) generator(name string) *writeGenerator {
	g := newGenerator(c.checker, name, c.checker.config.Runs)
	g.corpus = c.corpus
	return &writeGenerator{generator: g, given: c.given}
}

func (c *writeChecker) call(ctx context.Context, w writecheck.Write) (decision, error) {
	if err := ctx.Err(); err != nil {
		return decision{}, err
	}
	result, err := c.module.CheckWrite(ctx, w)
	d := decision{refusal: result.Refusal, fuel: result.Fuel}
	if trap, ok := errors.AsType[*plugins.Trap](err); ok {
		d, err = decision{trap: trap.Reason, fuel: trap.Fuel}, nil
	}
	c.checker.calls++
	c.checker.spent += d.fuel
	return d, err
}

// examineTraps searches for a write on which the check traps.
func (c *writeChecker) examineTraps(ctx context.Context, name string, inputs func(*writeGenerator) iter.Seq[writecheck.Write], rule string) (Property, error) {
	p := Property{Name: name, Rule: rule, Needed: true, State: Held}
	limit := c.checker.spent + maxPropertyFuel
	var maxFuel uint64
	for w := range inputs(c.generator(name)) {
		d, err := c.call(ctx, w)
		if err != nil {
			return p, err
		}
		p.Count++
		if d.fault() != "" {
			return c.minimise(ctx, p, w, d.fault())
		}
		maxFuel = max(maxFuel, d.fuel)
		if c.checker.spent > limit {
			break
		}
	}
	p.Note = fmt.Sprintf("a check takes at most %d units of fuel", maxFuel)
	return p, nil
}

// minimise returns the property as violated by a trap, with a shrunk counterexample.
func (c *writeChecker) minimise(ctx context.Context, p Property, w writecheck.Write, trap string) (Property, error) {
	k := c.checker
	calls, spent := k.calls+maxShrinkCalls, k.spent+maxShrinkFuel
	small, err := descend(w, smallerWrites, func(w writecheck.Write) (bool, error) {
		if k.calls > calls || k.spent > spent {
			return false, nil
		}
		d, err := c.call(ctx, w)
		trap = cmp.Or(d.fault(), trap)
		return d.fault() != "", err
	})
	return brokenByWrite(p, small, trap), err
}

func brokenByWrite(p Property, w writecheck.Write, problem string) Property {
	p.State, p.Problem = Broken, truncate(problem, maxProblem)
	p.Counterexample = &fixture.Case{Name: p.Name}
	p.Counterexample.SetWrite(w)
	return p
}

// examineCombined searches for a refused write whose result the same user can reach in two accepted ones.
func (c *writeChecker) examineCombined(ctx context.Context) (Property, error) {
	p := Property{Name: "write-combined", State: NotApplicable, Rule: "a user who may go from a to b and from b to c may also go from a to c"}
	limit := c.checker.spent + maxPropertyFuel
	for s := range c.generator(p.Name).steps() {
		f, err := c.testCombined(ctx, s)
		if err != nil {
			return p, err
		}
		if f.applies {
			p.State = Held
			p.Count++
		}
		if f.problem != "" {
			p = brokenByWrite(p, s.direct, f.problem)
			p.Note = "a device combines its offline edits, and would be blocked: refuse one of the two steps, or accept them together"
			p.Counterexample.ExpectAccepted()
			break
		}
		if c.checker.spent > limit {
			break
		}
	}
	return p, nil
}

func (c *writeChecker) testCombined(ctx context.Context, s twoSteps) (finding, error) {
	w := s.direct
	first, second := between(w, w.Before, s.via), between(w, s.via, w.After)
	for _, step := range []writecheck.Write{first, second} {
		d, err := c.call(ctx, step)
		if isAccepted := d.refusal == "" && d.trap == ""; err != nil || !isAccepted {
			return finding{}, err
		}
	}
	d, err := c.call(ctx, w)
	if d.refusal == "" {
		return tested(""), err
	}
	return tested(fmt.Sprintf("the user %q may first %s\nand then %s\nbut not both at once: %s", w.User.Name, describeWrite(first), describeWrite(second), d.refusal)), err
}

// describeWrite says on one line what a write does, as in `change "/status" from "open" to "paid"`.
func describeWrite(w writecheck.Write) string {
	const maxBytes = 160
	switch {
	case w.After == nil:
		return "delete the key"
	case w.Before == nil:
		return "create the key as " + describeValue(w.After, maxBytes)
	}
	var texts []string
	for _, f := range jsonchanges.Find(w.Before, w.After).Changes {
		texts = append(texts, fmt.Sprintf("%q from %s to %s", f.Pointer, describeValue(f.Before.In(w.Before), maxBytes/4), describeValue(f.After.In(w.After), maxBytes/4)))
	}
	return "change " + truncate(cmp.Or(strings.Join(texts, ", "), "only the formatting"), maxBytes)
}

func describeValue(value []byte, maxBytes int) string {
	if value == nil {
		return "nothing"
	}
	return fmt.Sprintf("%#q", truncate(string(value), maxBytes))
}

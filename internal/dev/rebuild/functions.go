package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/kvnode/kvnode/internal/features/functions"
	"github.com/kvnode/kvnode/internal/plugintools/fixture"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/plugins"
)

// callsLike returns the calls that the cases make on m, and n more that resemble them. It returns
// none if the cases have no calls.
func callsLike(ctx context.Context, m functions.Caller, cases []fixture.Case, n int, seed uint64) ([]functions.Call, error) {
	var known []functions.Call
	for _, c := range cases {
		if c.Sequence == nil {
			continue
		}
		calls, err := c.Sequence.Calls(ctx, m)
		if err != nil {
			return nil, err
		}
		known = append(known, calls...)
	}
	if len(known) == 0 {
		return nil, nil
	}
	g := generator{rng: rand.New(rand.NewPCG(seed, 0))}
	all := slices.Clone(known)
	for range n {
		all = append(all, g.call(known))
	}
	return all, nil
}

// call is a known call with the argument of another, at a later time. Sometimes the argument or a
// value is damaged.
func (g *generator) call(known []functions.Call) functions.Call {
	c := known[g.rng.IntN(len(known))]
	in := &c.Input
	in.Arg, in.Records = known[g.rng.IntN(len(known))].Input.Arg, slices.Clone(in.Records)
	in.Now, in.Seed = in.Now.Add(time.Duration(g.rng.IntN(1000))*time.Millisecond), g.rng.Uint64()
	switch r := &in.Records[g.rng.IntN(len(in.Records))]; g.rng.IntN(8) {
	case 0:
		in.Arg = g.damage(in.Arg)
	case 1:
		r.Value = g.damage(r.Value)
	}
	return c
}

// compareCalls returns errDiffers with the first call that the two answer differently.
func compareCalls(ctx context.Context, committed, rebuilt functions.Caller, calls []functions.Call) error {
	for i, c := range calls {
		want, err := describeAnswer(ctx, committed, c)
		if err != nil {
			return err
		}
		got, err := describeAnswer(ctx, rebuilt, c)
		if err != nil {
			return err
		}
		if got == want {
			continue
		}
		var text strings.Builder
		if err := fixture.Write(&text, []fixture.Case{fixture.NewCall(fmt.Sprintf("call %d", i), c)}); err != nil {
			return err
		}
		return fmt.Errorf("%w: committed %s, rebuilt %s, on\n%s", errDiffers, want, got, text.String())
	}
	return nil
}

// describeAnswer makes a call and formats its effects. It leaves out the reasons of refusals and
// traps, which may come from a compiler's library.
func describeAnswer(ctx context.Context, m functions.Caller, c functions.Call) (string, error) {
	out, err := m.Call(ctx, c.Kind, c.Input)
	if _, ok := errors.AsType[*plugins.Trap](err); ok {
		return "trap", nil
	}
	if errors.Is(err, kv.ErrRefused) {
		return "refusal", nil
	}
	var text strings.Builder
	fmt.Fprintf(&text, "reply %q", out.Reply)
	for _, w := range out.Writes {
		fmt.Fprintf(&text, " (action %d, value %q, ttl %v)", w.Action, w.Value, w.TTL)
	}
	return text.String(), err
}

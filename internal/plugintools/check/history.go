package check

import (
	"context"
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"

	"github.com/kvnode/kvnode/plugins"
)

// The size of a generated history.
const (
	historyClients = 3
	historyRounds  = 4
	// historyParts is how many parts are edited at most, and historyCandidates how many are tried.
	historyParts      = 4
	historyCandidates = 8
)

// startValues yields the inputs of newScenario. The base is the value to start from, and the first
// version's time seeds the random choices. As conflicts, they can be shrunk like any other.
func startValues(_ *checker, g *generator) iter.Seq[plugins.Input] {
	return g.after(nil, func() plugins.Input {
		seed := g.Uint64N(1 << 32)
		return plugins.Input{
			Key: pick(g.Rand, g.corpus.keys), Base: &plugins.Version{Value: g.value()},
			Versions: []plugins.Version{{Time: seed}, {Time: seed + 1}},
		}
	})
}

// scenario is a value that clients edit concurrently.
type scenario struct {
	*editable
	*rand.Rand

	k   *checker
	key []byte
	// start is the state before the first edit. Some parts are removed, so that they can be added.
	start amounts
}

// newScenario returns nil if the handler does not accept the start value, or it has no parts.
func (k *checker) newScenario(ctx context.Context, in plugins.Input) (*scenario, error) {
	if in.Base == nil {
		return nil, nil //nolint:nilnil // the property does not apply
	}
	// Start from the handler's own form of the value, as a client does after any merge.
	normal, err := k.merge(ctx, in.Key, *in.Base, *in.Base, *in.Base)
	if err != nil || !normal.decided {
		return nil, err
	}
	s := &scenario{
		editable: k.corpus.editable(normal.version.Value), Rand: rand.New(rand.NewPCG(k.config.Seed, in.Versions[0].Time)),
		k: k, key: in.Key,
	}
	if len(s.parts) == 0 {
		return nil, nil //nolint:nilnil // the property does not apply
	}
	s.start = make(amounts, len(s.parts))
	for i, p := range s.parts {
		// A number keeps its field or element, so that it can be tested as a sum.
		hasNumber := slices.ContainsFunc(s.parts, func(q part) bool { return q.kind == editNumber && q.overlaps(p) })
		if p.kind == editRemove && !hasNumber && s.IntN(3) == 0 {
			s.start[i] = 1
		}
	}
	return s, nil
}

// edited returns the state in which a part's edit is made, or undone if it was made.
func (s *scenario) edited(a amounts, p int) amounts { return a.plus(p, 1-2*a[p]) }

// isSum reports whether a part is a number whose changes the handler adds up.
func (s *scenario) isSum(ctx context.Context, p int) (bool, error) {
	if s.parts[p].kind != editNumber {
		return false, nil
	}
	m, err := s.k.merge(ctx, s.key, s.value(s.start.plus(p, 1)), s.value(s.start.plus(p, 2)), s.value(s.start))
	return m.decided && s.k.corpus.alike(m.version, s.value(s.start.plus(p, 3))), err
}

// mergeBoth edits one part on each side, and requires both edits in the result, in either order. It
// does not apply if the handler leaves the conflict unresolved, since nothing is lost then.
func (s *scenario) mergeBoth(ctx context.Context, p, q int) (f finding, err error) {
	x, y := s.value(s.edited(s.start, p)), s.value(s.edited(s.start, q))
	want := s.value(s.edited(s.edited(s.start, p), q))
	for _, pair := range [][2]plugins.Version{{x, y}, {y, x}} {
		m, err := s.k.merge(ctx, s.key, pair[0], pair[1], s.value(s.start))
		if err != nil || !m.decided {
			return finding{}, err
		}
		if f, err = s.k.expect(ctx, m, want, "each side changed a different part"); err != nil || f.problem != "" {
			return f, err
		}
	}
	return f, nil
}

// history is a scenario over several rounds. Every client may raise a sum, and each other part has
// one client that edits it. So no two edits overlap, and the correct value for a set of edits is the
// start value with exactly their changes.
type history struct {
	*scenario

	// used lists the parts that are edited, and sums those of them that the handler adds up.
	used, sums []int
	edits      []edit
	clients    [historyClients]state
}

// edit is the record of one write.
type edit struct {
	value, base  plugins.Version
	part, amount int
}

// state is a value, and the edits that it contains: bit i of have stands for history.edits[i].
type state struct {
	value   plugins.Version
	have    uint64
	amounts amounts
}

// testHistory lets clients edit and merge for several rounds. In some rounds one client is cut off,
// so that its later edits have old bases.
func testHistory(ctx context.Context, k *checker, in plugins.Input) (result finding, err error) {
	s, err := k.newScenario(ctx, in)
	if s == nil {
		return finding{}, err
	}
	h := &history{scenario: s}
	if err := h.chooseParts(ctx); err != nil || len(h.used) < 2 && len(h.sums) == 0 {
		return finding{}, err
	}
	for c := range h.clients {
		h.clients[c] = state{value: s.value(s.start), amounts: s.start}
	}
	for round := 1; round <= historyRounds; round++ {
		for range 2 * historyClients {
			h.write(h.IntN(historyClients))
		}
		connected := h.Perm(historyClients)
		if round < historyRounds {
			connected = connected[h.IntN(2):]
		}
		if result, err = h.replay(ctx, connected, round); err != nil || result.problem != "" || !result.applies {
			return result, err
		}
	}
	return result, nil
}

// chooseParts chooses parts of which the handler can merge any two in one call. It is free to treat
// others as overlapping, for example the elements of one array.
func (h *history) chooseParts(ctx context.Context) error {
	candidates := h.Perm(len(h.parts))
	for _, p := range candidates[:min(len(candidates), historyCandidates)] {
		isSum, err := h.isSum(ctx, p)
		if err != nil || len(h.used) == historyParts {
			return err
		}
		if h.parts[p].onlyAsSum && !isSum {
			continue
		}
		switch ok, err := h.isIndependent(ctx, p); {
		case err != nil:
			return err
		case ok && isSum:
			h.used, h.sums = append(h.used, p), append(h.sums, p)
		case ok:
			h.used = append(h.used, p)
		}
	}
	return nil
}

// isIndependent reports whether editing a part changes the value, and can be merged with an edit of
// each part that is used already.
func (h *history) isIndependent(ctx context.Context, p int) (bool, error) {
	if h.k.corpus.alike(h.value(h.start), h.value(h.edited(h.start, p))) {
		return false, nil // it lies inside a part that is removed
	}
	for _, q := range h.used {
		if h.parts[p].overlaps(h.parts[q]) {
			return false, nil
		}
		if f, err := h.mergeBoth(ctx, p, q); err != nil || !f.applies || f.problem != "" {
			return false, err
		}
	}
	return true, nil
}

// write lets a client edit one part of the value that it has, unless that part is another client's.
func (h *history) write(client int) {
	c, at := &h.clients[client], h.IntN(len(h.used))
	e := edit{base: plugins.Version{Value: c.value.Value}, part: h.used[at], amount: 1}
	if !slices.Contains(h.sums, e.part) {
		if at%historyClients != client {
			return
		}
		e.amount = 1 - 2*c.amounts[e.part]
	}
	c.amounts, c.have = c.amounts.plus(e.part, e.amount), c.have|1<<len(h.edits)
	e.value = h.value(c.amounts)
	e.value.Time, e.value.Origin = uint64(len(h.edits)+1), uint64(client+1)
	c.value, h.edits = e.value, append(h.edits, e)
}

// replay merges as a node does, and gives the result to the clients. It starts with the first
// client's value and applies each edit that this lacks, after the edits that its client had seen.
func (h *history) replay(ctx context.Context, clients []int, round int) (finding, error) {
	result := h.clients[clients[0]]
	for _, c := range clients[1:] {
		for i := range h.edits {
			if (h.clients[c].have&^result.have)&(1<<i) == 0 {
				continue
			}
			if f, err := h.apply(ctx, &result, i, round); err != nil || f.problem != "" || !f.applies {
				return f, err
			}
		}
	}
	for _, c := range clients {
		h.clients[c] = result
	}
	return tested(""), nil
}

// apply merges one edit into the result so far, which has the time and origin of its newest edit.
func (h *history) apply(ctx context.Context, result *state, i, round int) (finding, error) {
	e := h.edits[i]
	versions := []plugins.Version{result.value, e.value}
	if e.value.Time < result.value.Time {
		slices.Reverse(versions)
	}
	in := plugins.Input{Key: h.key, Versions: versions, Base: &e.base, Config: h.k.corpus.sharedConfig()}
	v, err := h.k.view(ctx, in)
	if err != nil {
		return finding{}, err
	}
	*result = state{
		value: plugins.Version{Value: v.version.Value, Time: versions[1].Time, Origin: versions[1].Origin},
		have:  result.have | 1<<i, amounts: result.amounts.plus(e.part, e.amount),
	}
	return h.k.expect(ctx, merged{v, in}, h.value(result.amounts), fmt.Sprintf("in round %d of a history", round))
}

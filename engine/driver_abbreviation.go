package engine

import (
	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/abbreviation"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/model/backend"
)

// Expansion is what a node makes of a version vector that may be abbreviated.
type Expansion struct {
	// Vector includes the actors that the node has retired.
	Vector        clock.Context
	IsAbbreviated bool
	// IsPartial is set if the node lacks the omitted entries. Vector is then incomplete.
	IsPartial bool
}

// ExpandContext decodes a causal context as a write would.
func (d *Driver) ExpandContext(table, key, context string) (Expansion, error) {
	s := d.core.shared.store
	t, err := s.table(table)
	if err != nil {
		return Expansion{}, err
	}
	seen, err := d.core.shared.readSeen(t, key, context)
	if err != nil {
		return Expansion{}, err
	}
	seen.Context.Join(seen.Over)
	_, token, _ := backend.SplitContext(context) // both have just succeeded
	body, _ := s.signer.openToken(s.secrets(), t, key, token)
	return Expansion{Vector: seen.Context, IsAbbreviated: body.omitted != abbreviation.ID{}, IsPartial: seen.IsPartial}, nil
}

// ExpandClocks decodes the abbreviated clocks in a mutation frame as their receiver would. That of a
// table which the node lacks is partial.
func (d *Driver) ExpandClocks(frame []byte) (out []Expansion, _ error) {
	c := d.core
	kind, body, err := c.shared.codec.open(frame)
	if err != nil || kind != frameMutations {
		return nil, err
	}
	f, err := decode[mutationsFrame](c.shared.codec, body)
	if err != nil {
		return nil, err
	}
	for _, g := range f.Groups {
		if _, rest := replica.CutAbbreviation(g.Delta); len(rest) == len(g.Delta) {
			continue
		}
		e := Expansion{IsAbbreviated: true, IsPartial: true}
		if p := c.shared.store.find(g.ID); p != nil {
			delta, ok, err := c.shared.store.parseGroup(&replica.Buffer{}, p, g.Delta)
			if err != nil {
				return nil, err
			}
			e.Vector, e.IsPartial = delta.Base, !ok
		}
		out = append(out, e)
	}
	return out, nil
}

package table

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/model/jsonindex"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/kv"
)

// parseIndexes parses the values of --index.
func parseIndexes(values []string) (indexes []kv.Index, _ error) {
	for _, value := range values {
		words := strings.Split(value, ",")
		x := kv.Index{Field: words[0], Unique: slices.Contains(words[1:], "unique"), Each: slices.Contains(words[1:], "each")}
		if len(describeIndex(x)) != len(value) {
			return nil, shell.Usagef("--index %s: only ',unique' and ',each' may follow the field: repeat the flag for another field", shell.Quoted(value))
		}
		if hasField(indexes, x.Field) {
			return nil, shell.Usagef("--index names the field %s twice: give it once", shell.Quoted(x.Field))
		}
		indexes = append(indexes, x)
	}
	if len(indexes) > kv.MaxIndexes {
		return nil, jsonindex.ErrTooManyIndexes
	}
	return indexes, nil
}

// describeIndex spells an index as --index does.
func describeIndex(x kv.Index) string {
	text := x.Field
	if x.Unique {
		text += ",unique"
	}
	if x.Each {
		text += ",each"
	}
	return text
}

func hasField(indexes []kv.Index, field string) bool {
	return slices.ContainsFunc(indexes, func(x kv.Index) bool { return x.Field == field })
}

func (p *plan) compareIndexes() error {
	for _, x := range p.current.Indexes {
		if slices.Contains(p.indexes, x.Index) {
			continue
		}
		var loss string
		if x.Unique && p.current.Keys > 0 {
			loss = "lets keys have duplicate values"
		}
		p.dropped = append(p.dropped, x.Index)
		p.changes.AddWithLoss("index", describeIndex(x.Index), "", loss)
	}
	for _, x := range p.indexes {
		if err := p.checkIndex(x); err != nil {
			return err
		}
		if !slices.ContainsFunc(p.current.Indexes, func(has kv.IndexInfo) bool { return has.Index == x }) {
			p.added = append(p.added, x)
			p.changes.Add("index", "", describeIndex(x))
		}
	}
	return nil
}

func (p *plan) checkIndex(x kv.Index) error {
	if x.Unique && !kinds.Has(p.wanted, kinds.Linearizable) {
		return fmt.Errorf("%w: only a strong table can have a unique index: leave ',unique' out", kv.ErrUnsupported)
	}
	return cmp.Or(kinds.Of(p.wanted).Refuse(kinds.Indexes, p.name), jsonindex.CheckField(x.Field))
}

// isInTheWay reports whether an index must be dropped before the new ones can be added.
func (p *plan) isInTheWay(x kv.Index) bool {
	return hasField(p.added, x.Field) || len(p.current.Indexes)+len(p.added) > kv.MaxIndexes
}

package continuous

import (
	"context"
	"errors"
	"maps"

	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/internal/model/erasure"
	"github.com/kvnode/kvnode/internal/model/increment"
)

// erasures has the marks that apply to a State.
type erasures struct {
	index erasure.Index
	// marks has the same by table and name. numChanges counts its changes by table.
	marks      map[string]map[string]archive.ErasureMark
	numChanges map[string]int

	// earlier has the marks that the cluster had before the state's time. It may have lost them and got the values back, as by
	// a start from a disk snapshot. They may also be of a table that was dropped, so they apply only to older writes.
	earlier *erasure.Index

	cluster  Node
	position increment.Position
}

func (x *erasures) add(some *archive.Erasures) {
	if x.marks == nil {
		x.marks, x.numChanges = map[string]map[string]archive.ErasureMark{}, map[string]int{}
	}
	if x.marks[some.Table] == nil {
		x.marks[some.Table] = map[string]archive.ErasureMark{}
	}
	for _, m := range some.Marks {
		if name, ok := erasure.ParseName(m.Name); ok && m.Time > x.marks[some.Table][m.Name].Time {
			x.marks[some.Table][m.Name] = m
			x.numChanges[some.Table]++
			x.index.Set(some.Table, erasure.Named{Name: name, Time: erasure.Time(m.Time)}, 0)
		}
	}
}

// appliesTo reports whether a value is erased, given the times of its creation and of its writing.
func (x *erasures) appliesTo(table string, key []byte, created, written int64) bool {
	predatesMark := erasure.Time(created) < x.index.Lookup(table, string(key)).Latest
	predatesEarlierMark := written != 0 && erasure.Time(max(created, written)) < x.earlier.Lookup(table, string(key)).Latest
	return predatesMark || predatesEarlierMark
}

func (x *erasures) appliesToEntry(table string, e *archive.Entry, created int64) bool {
	newest := e.Versions[len(e.Versions)-1].Stamp
	return newest != 0 && x.appliesTo(table, e.Key, created, newest.Time().UnixMilli()) // a row of a strong table has no time
}

// refresh adds the marks that the cluster has gained since the last call. The answer has only its head and summary.
func (x *erasures) refresh(ctx context.Context) (*answer, error) {
	a, err := ask(ctx, x.cluster, increment.Request{Operation: increment.Erasures, Since: x.position})
	if err != nil {
		return nil, err
	}
	defer a.spool.close()
	x.position = a.summary.Position
	return a, a.each(x.addRecord)
}

func (x *erasures) addRecord(r increment.Record) error {
	if r.Erasures != nil {
		x.add(r.Erasures)
	}
	return nil
}

// CheckErasures fails if the cluster has erased keys of the state's tables since WriteArchive began. A restore may have
// brought those back.
func (s *State) CheckErasures(ctx context.Context) error {
	before := maps.Clone(s.erasures.numChanges)
	if _, err := s.erasures.refresh(ctx); err != nil {
		return err
	}
	for name := range s.tables {
		if s.erasures.numChanges[name] != before[name] {
			return errors.New("keys of table " + name + " were erased during the restore, and may be back: repeat it with --replace")
		}
	}
	return nil
}

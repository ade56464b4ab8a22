package continuous

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/fxamacker/cbor/v2"

	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/internal/model/increment"
	"github.com/kvnode/kvnode/kv"
)

// Selection says what to read from a destination. The zero Selection is all of the latest state.
type Selection struct {
	At     time.Time
	Tables []string
	Prefix string
	// HasOldMembers takes the members of spaces as they were at that time, including those who were removed since.
	HasOldMembers bool
	// SkipsDamaged reads all but the files that are missing, damaged or archived. State.Gaps and State.Skipped say what that costs.
	SkipsDamaged bool
}

func (s Selection) wants(table string) bool {
	return len(s.Tables) == 0 || slices.Contains(s.Tables, table)
}

// State is the data of a cluster at one time, without what has been erased since. It keeps them in a temporary file,
// apart from the chunks, and must be closed.
type State struct {
	// Time is when the state was read from the cluster.
	Time time.Time
	// KeptMembers names the tables of members that it leaves out, because the cluster has newer ones. LatestMembers names
	// those that it has as the destination last saw them.
	KeptMembers, LatestMembers []string
	// ReplacesMembers says that it has members which are newer than those that the cluster has.
	ReplacesMembers bool
	// OnlyInFull names its tables that are as of FullTime.
	OnlyInFull []string
	FullTime   time.Time
	// Emptied has, in Unix milliseconds, the time of the last state before a table that is local or in memory may have lost its keys.
	Emptied map[string]int64
	// IsForNewCluster says that the destination is not the backup of the cluster that gets the state.
	IsForNewCluster bool
	// Gaps has the changes that it lacks because of Selection.SkipsDamaged, newest first.
	Gaps []Gap
	// LostTables names the selected tables that only the skipped files have. LostOptions names those that it has with the
	// definition of another time.
	LostTables, LostOptions []string
	// NumErased counts the erased keys that have been left out so far, and Skipped names the damaged ones.
	NumErased int
	Skipped   []string

	from      Destination
	selection Selection
	head      archive.Head
	plugins   sections
	tables    map[string]*table
	erasures  erasures
	// restoredMembers names its tables of members that must be up to date.
	restoredMembers []string
	// marksAfter is the entry after which the marks are read from their own files.
	marksAfter *entry
	spool      spool
}

// table is one table of a State.
type table struct {
	increment.Table

	entries sections
	// histories has an element for each increment, newest first.
	histories []sections
	horizon   int64
	// seen has the keys of the increments that have been read. It is nil once one has had the whole table.
	seen map[string]bool
}

// sections locates records in the spool.
type sections []struct{ from, until int64 }

// Cluster is the one that is about to be restored.
type Cluster interface {
	Node
	Tables(ctx context.Context) ([]kv.TableInfo, error)
}

// Read returns a state for a cluster, whose own erasures and removals apply to it too.
func (d Destination) Read(ctx context.Context, selection Selection, into Cluster) (*State, error) {
	s := &State{from: d, selection: selection, tables: map[string]*table{}, erasures: erasures{cluster: into}}
	if err := s.read(ctx, into); err != nil {
		s.Close()
		return nil, err
	}
	return s, nil
}

// Close removes the temporary file.
func (s *State) Close() { s.spool.close() }

func (s *State) read(ctx context.Context, into Cluster) error {
	end, err := s.from.open(ctx)
	if err != nil {
		return err
	}
	chosen, err := s.choose(ctx, end)
	if err != nil {
		return err
	}
	s.describe(chosen, end.last)
	s.marksAfter = chosen
	cluster, err := s.erasures.refresh(ctx)
	if err != nil {
		return err
	}
	s.IsForNewCluster = !end.last.Summary.Position.IsOf(cluster.head.Lineage.Origins)
	if !s.head.IsPartial {
		s.head.Lineage.Ancestors = slices.Insert(s.head.Lineage.Ancestors, 0, end.last.token())
	}
	if err := s.chooseMembers(ctx, into, cluster, chosen, end.last); err != nil {
		return err
	}
	others := slices.Concat(s.KeptMembers, s.LatestMembers)
	m := merger{state: s, needsPlugins: true, wants: func(name string) bool { return s.selection.wants(name) && !slices.Contains(others, name) }}
	if err := s.readTables(ctx, &m, chosen, end); err != nil {
		return err
	}
	if err := s.readLatestMembers(ctx, chosen, end); err != nil {
		return err
	}
	if err := s.erasures.readFiles(ctx, s.from, s.marksAfter, end); err != nil {
		return err
	}
	return s.checkMembers()
}

func (s *State) choose(ctx context.Context, end logEnd) (chosen *entry, err error) {
	if s.selection.At.IsZero() {
		chosen, err = s.readEnd(ctx, end)
	} else {
		chosen, err = s.from.entryAt(ctx, end.last, s.selection.At)
	}
	if err == nil {
		err = s.from.loadPositions(ctx, chosen)
	}
	if err != nil {
		return nil, err
	}
	for _, name := range s.selection.Tables {
		if !chosen.hasTable(name) {
			return nil, &NoTableError{name, chosen.Head.Time()}
		}
	}
	return chosen, nil
}

// NoTableError says that a selected table is not in the state.
type NoTableError struct {
	table string
	at    time.Time
}

func (e *NoTableError) Error() string {
	return fmt.Sprintf("the cluster had no table %.128q at %s: if it was dropped, pass an earlier time with --at", e.table, FormatTime(e.at))
}

func (s *State) describe(chosen, last *entry) {
	s.Time, s.FullTime = chosen.Head.Time(), time.UnixMilli(chosen.Generation.Began)
	s.OnlyInFull = slices.DeleteFunc(slices.Clone(chosen.Summary.OnlyInFull), func(name string) bool { return !s.selection.wants(name) })
	s.Emptied = chosen.Emptied
	s.head = chosen.Head
	s.head.IsPartial, s.head.HasErasures = len(s.selection.Tables) > 0, true
	// Devices and fencing tokens have moved on since that time, perhaps to a server that has replaced the first.
	s.head.Lineage, s.head.StrongVersion = last.Head.Lineage, max(chosen.Head.StrongVersion, last.Head.StrongVersion)
}

func (s *State) keep(to *sections, r increment.Record) error {
	from := s.spool.size
	if _, err := s.spool.Write(increment.Encode(r)); err != nil {
		return err
	}
	if n := len(*to); n == 0 || (*to)[n-1].until != from {
		*to = append(*to, struct{ from, until int64 }{from: from})
	}
	(*to)[len(*to)-1].until = s.spool.size
	return nil
}

// kept yields the records that keep has stored.
func (s *State) kept(in sections) iter.Seq2[increment.Record, error] {
	return func(yield func(increment.Record, error) bool) {
		for _, part := range in {
			decoder := cbor.NewDecoder(s.spool.section(part.from, part.until))
			for int64(decoder.NumBytesRead()) < part.until-part.from {
				var r increment.Record
				if err := decoder.Decode(&r); !yield(r, err) || err != nil {
					return
				}
			}
		}
	}
}

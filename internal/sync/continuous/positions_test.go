package continuous_test

import (
	"bytes"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/internal/sync/continuous"
	"github.com/kvnode/kvnode/kv"
)

func (w *world) addTables(n int) {
	w.node.others = map[string]otherTable{}
	for i := range n {
		w.node.others[fmt.Sprintf("t%03d", i)] = otherTable{id: "1"}
	}
}

// restoreOthers returns the tables of node.others that a state has.
func (w *world) restoreOthers(selection continuous.Selection) (map[string]otherTable, error) {
	state, err := w.cfg.Destination.Read(w.t.Context(), selection, w.node)
	if err != nil {
		return nil, err
	}
	defer state.Close()
	w.gaps, w.lostTables, w.lostOptions = state.Gaps, state.LostTables, state.LostOptions
	var backup bytes.Buffer
	require.NoError(w.t, state.WriteArchive(w.t.Context(), &backup))
	tables, name := map[string]otherTable{}, ""
	for r, err := range archive.Read(&backup) {
		require.NoError(w.t, err)
		if r.Table != nil {
			name = r.Table.Name
			tables[name] = otherTable{id: state.Table(name).ID, options: r.Table.Options}
		}
		if r.Horizon != 0 {
			tables[name] = otherTable{id: tables[name].id, options: tables[name].options, horizon: r.Horizon}
		}
	}
	return tables, nil
}

func (s *store) totalBytes() (n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, f := range s.files {
		n += len(f.data)
	}
	return n
}

func (s *store) bases() []string {
	return slices.DeleteFunc(s.names("data/"), func(name string) bool { return !strings.Contains(name, "positions") })
}

func TestAnIncrementDoesNotGrowWithIdleTables(t *testing.T) {
	t.Parallel()
	bytesBeside := func(numIdle int) (n int) {
		inBubble(t, func(w *world) {
			w.addTables(numIdle)
			for _, value := range []string{"the full backup", "the definitions again", "a base without new definitions"} {
				w.edit(w.follower(), "k", value)
			}
			before, restarted := w.store.totalBytes(), w.follower()
			for i := range 20 {
				w.edit(restarted, "k", strconv.Itoa(i))
			}
			n = w.store.totalBytes() - before
			require.Equal(t, w.node.others, must(w.restoreOthers(continuous.Selection{})))
		})
		return n
	}
	require.Less(t, bytesBeside(1000), bytesBeside(0)*11/10)
}

func TestEachStateHasTheTablesOfItsTime(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		w.addTables(12)
		f := w.follower()
		var selections []continuous.Selection
		var states []map[string]otherTable
		for i := range 60 {
			switch name := fmt.Sprintf("t%03d", i*7%15); i % 4 {
			case 0:
				delete(w.node.others, name)
			case 1:
				w.node.others[name] = otherTable{id: strconv.Itoa(i)}
			case 2:
				w.node.others[name] = otherTable{id: "altered", options: kv.TableOptions{Schema: strconv.Itoa(i)}, horizon: w.node.others[name].horizon}
			default:
				w.node.others[name] = otherTable{id: "altered", horizon: int64(i)}
			}
			w.node.isOld = i%10 == 9
			require.NoError(t, f.Round(w.t.Context()))
			selections = append(selections, continuous.Selection{At: w.periods()[0].To})
			states = append(states, maps.Clone(w.node.others))
			w.sleep(w.cfg.Interval)
		}
		for i, selection := range selections {
			require.Equal(t, states[i], must(w.restoreOthers(selection)), "state %d", i)
		}
		require.Greater(t, len(w.store.bases()), 2, "the entries would otherwise repeat ever more positions")
	})
}

func (w *world) alterDuringFull(name string) {
	w.node.duringFull = func() func() {
		was := w.node.others[name]
		w.node.others[name] = otherTable{id: was.id, options: kv.TableOptions{Schema: "brief"}}
		return func() { w.node.others[name] = was }
	}
}

func TestAnOptionThatOnlyAFullBackupHasSeenIsNotRestored(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		w.addTables(20)
		w.alterDuringFull("t000")
		f := w.follower()
		for i := range 5 {
			w.edit(f, "k", strconv.Itoa(i))
			w.idle(f, day)
		}
		require.Empty(t, w.store.names("data/000000001"), "the first generation is gone, with its base")
		require.Equal(t, w.node.others, must(w.restoreOthers(continuous.Selection{})))
		require.Zero(t, must(w.cfg.Destination.Verify(w.t.Context())).NumProblems)
	})
}

func TestOneBadIncrementLosesNoTableAndNoOption(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		w.addTables(20)
		f := w.follower()
		w.edit(f, "k", "1")
		w.edit(f, "k", "2")
		w.node.others["t001"] = otherTable{id: "1", options: kv.TableOptions{Schema: "new"}}
		w.node.others["t002"], w.node.others["new"] = otherTable{id: "recreated"}, otherTable{id: "1"}
		w.edit(f, "k", "3")
		require.NoError(t, f.Round(w.t.Context()), "it stores nothing")
		w.edit(f, "k", "4")
		w.edit(f, "k", "5")
		w.store.damage(w.store.entry(3), removal)
		require.Equal(t, w.node.others, must(w.restoreOthers(continuous.Selection{SkipsDamaged: true})))
		require.Empty(t, slices.Concat(w.lostTables, w.lostOptions))
	})
}

func TestAnOptionFromAFullBackupIsReportedIfItsCorrectionIsLost(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		w.addTables(20)
		w.alterDuringFull("t000")
		f := w.follower()
		w.edit(f, "k", "1")
		w.edit(f, "k", "2")
		w.sleep(day)
		w.edit(f, "k", "a full backup begins")
		w.edit(f, "k", "this entry names it")
		w.edit(f, "k", "5")
		w.store.damage(w.store.entry(4), removal)
		require.Equal(t, "brief", must(w.restoreOthers(continuous.Selection{SkipsDamaged: true}))["t000"].options.Schema)
		require.Equal(t, []string{"t000"}, w.lostOptions)
	})
}

func TestLostDefinitionsAreNamed(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		w.addTables(20)
		f := w.follower()
		w.edit(f, "k", "1")
		w.node.others["t001"], w.node.others["new"] = otherTable{id: "1", options: kv.TableOptions{Schema: "new"}}, otherTable{id: "1"}
		for _, value := range []string{"2", "3", "4"} {
			w.edit(f, "k", value)
		}
		w.store.damage(w.store.entry(2), removal)
		w.store.damage(w.store.entry(3), flip)
		must(w.restoreOthers(continuous.Selection{SkipsDamaged: true}))
		require.Equal(t, []string{"new"}, w.lostTables)
		require.Equal(t, []string{"t001"}, w.lostOptions)
	})
}

func TestALostChangeOfOptionsIsReported(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		w.addTables(20)
		f := w.follower()
		w.edit(f, "k", "1")
		w.node.others["t001"] = otherTable{id: "1", options: kv.TableOptions{Schema: "new"}}
		delete(w.node.others, "t002")
		w.edit(f, "k", "2")
		w.edit(f, "k", "3")
		w.store.damage(w.store.entry(2), removal)

		_, err := w.restoreOthers(continuous.Selection{})
		require.ErrorIs(t, err, kv.ErrBadBackup)
		require.NotContains(t, must(w.restoreOthers(continuous.Selection{SkipsDamaged: true})), "t002")
		require.Equal(t, []string{"photos", "t001"}, w.gaps[0].Tables)
	})
}

func TestTheBaseOfPositionsSurvivesOneBadCopy(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		w.addTables(20)
		f := w.follower()
		w.edit(f, "k", "1")
		w.edit(f, "k", "2")
		copies := w.store.bases()

		w.store.damage(copies[0], flip)
		require.Equal(t, w.node.others, must(w.restoreOthers(continuous.Selection{})))
		verified := must(w.cfg.Destination.Verify(w.t.Context()))
		require.Equal(t, []continuous.FileError{{File: copies[0], Problem: "damaged"}}, verified.Problems)
		require.True(t, verified.IsLatestIntact)

		w.store.damage(copies[1], removal)
		_, err := w.restoreOthers(continuous.Selection{SkipsDamaged: true})
		require.ErrorIs(t, err, kv.ErrBadBackup)
		require.ErrorIs(t, err, continuous.ErrLostPositions)
		require.Zero(t, must(w.cfg.Destination.Verify(w.t.Context())).LatestIntact)

		w.edit(w.follower(), "k", "3")
		require.Equal(t, w.node.others, must(w.restoreOthers(continuous.Selection{})))
		require.Equal(t, w.node.snapshot(), must(w.restoreSelection(continuous.Selection{})))
		require.Len(t, w.periods(), 2, "the follower has begun a generation")
	})
}

// The sample has a base, and an entry that is relative to it. Never change it.
func TestTheSampleWithABaseOpens(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		sample := os.DirFS("testdata/positions")
		require.NoError(t, fs.WalkDir(sample, ".", func(name string, d fs.DirEntry, err error) error {
			if err == nil && !d.IsDir() {
				w.store.files[name] = file{data: must(fs.ReadFile(sample, name))}
			}
			return err
		}))
		w.addTables(10)
		w.node.others["t001"] = otherTable{id: "1", options: kv.TableOptions{Schema: "new"}, horizon: 7}
		delete(w.node.others, "t002")
		require.Equal(t, w.node.others, must(w.restoreOthers(continuous.Selection{})))
		require.Equal(t, map[string]string{"k": "3"}, must(w.restoreSelection(continuous.Selection{})))
	})
}

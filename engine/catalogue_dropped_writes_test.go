package engine_test

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/internal/features/dropped"
	"github.com/kvnode/kvnode/kv"
)

// dropRig is a cluster of a, b and c, with disks and folders for dropped writes. Its table carts has the
// keys old and changed.
type dropRig struct {
	*enginetest.Cluster

	t       *testing.T
	dir     string
	disks   map[string]*enginetest.Disk
	folders map[string]*dropped.Folder
}

func newDropRig(t *testing.T, change ...func(*engine.Config)) *dropRig {
	t.Helper()
	r := &dropRig{Cluster: enginetest.NewCluster(t, 1), t: t, dir: t.TempDir(), disks: map[string]*enginetest.Disk{}, folders: map[string]*dropped.Folder{}}
	for _, name := range []string{"a", "b", "c"} {
		r.disks[name], r.folders[name] = &enginetest.Disk{}, dropped.New(filepath.Join(r.dir, name), func(error) {})
		r.start(name, change...)
	}
	create(t, r.Node("a"), "carts", "")
	put(t, r.Node("a"), "carts", "old", "1")
	put(t, r.Node("b"), "carts", "changed", "1")
	return r
}

func (r *dropRig) start(name string, change ...func(*engine.Config)) {
	startOn(r.t, r.Cluster, name, r.disks[name], append(change, func(cfg *engine.Config) { cfg.Dropped = r.folders[name] })...)
}

// setAside returns the lines of a node's files, sorted.
func (r *dropRig) setAside(name string) (lines []string) {
	require.NoError(r.t, r.folders[name].Flush())
	files, err := filepath.Glob(filepath.Join(r.dir, name, "carts-*.jsonl"))
	require.NoError(r.t, err)
	for _, file := range files {
		text, err := os.ReadFile(file)
		require.NoError(r.t, err)
		lines = append(lines, strings.Split(strings.TrimSuffix(string(text), "\n"), "\n")...)
	}
	slices.Sort(lines)
	return lines
}

func TestSideThatWasAwaySetsAsideWhatADropHasNotSeen(t *testing.T) {
	recreate := func(r *dropRig) {
		drop(r.t, r.Node("a"))
		create(r.t, r.Node("a"), "carts", "")
	}
	for name, dropAtA := range map[string]func(*dropRig){
		"drop":                      func(r *dropRig) { r.Pass(2 * time.Second); recreate(r) },
		"before the cut is noticed": recreate,
		"two drops":                 func(r *dropRig) { recreate(r); recreate(r) },
		"restore": func(r *dropRig) {
			r.Pass(2 * time.Second)
			restore(r.t, r.Node("a"), backUp(r.t, r.Node("a")), kv.RestoreAs(kv.RestoreReplace))
		},
		"forgotten": func(r *dropRig) {
			r.Pass(2 * time.Second)
			require.NoError(r.t, r.Node("a").Forget(r.t.Context(), "b"))
			require.NoError(r.t, r.Node("a").Forget(r.t.Context(), "c"))
			recreate(r)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newDropRig(t)
				r.Net().Cut([]string{"a"}, []string{"b", "c"})
				dropAtA(r)
				put(t, r.Node("b"), "carts", "order", "17")
				put(t, r.Node("c"), "carts", "changed", "2")
				r.Converge()
				want := []string{`{"key":"changed","value":"2"}`, `{"key":"order","value":"17"}`}
				require.Equal(t, want, r.setAside("b"))
				require.Equal(t, want, r.setAside("c"))
				require.Empty(t, r.setAside("a"))
				everywhere(t, r.Cluster, "order", "(key not found)")
			})
		})
	}
}

func TestNodeThatWasDownSetsAsideOnlyWhatNobodyElseHad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newDropRig(t)
		r.Crash("c")
		isolate(r.Cluster)
		fork(t, r.Node("b"), "changed", "x", "y")
		r.Crash("b")
		drop(t, r.Node("a"))
		r.Net().Heal()
		r.start("c")
		r.start("b")
		r.Converge()
		require.Empty(t, r.setAside("c"))
		require.Equal(t, []string{`{"key":"changed","siblings":[{"value":"x"},{"value":"y"}],"base":{"value":"1"}}`}, r.setAside("b"))
	})
}

func TestDropWithAllMembersPresentSetsNothingAside(t *testing.T) {
	for _, level := range []kv.Release{releasedLevel, engine.LatestRelease} {
		synctest.Test(t, func(t *testing.T) {
			r := newDropRig(t, func(cfg *engine.Config) { cfg.Release = level })
			r.Net().SetFaults(bus.Faults{Delay: 50 * time.Millisecond})
			for i := range 10 {
				put(t, r.Node("b"), "carts", strconv.Itoa(i), "in flight", kv.WithAck(kv.AckLocal))
			}
			drop(t, r.Node("a"))
			r.Converge()
			for _, name := range r.Names() {
				require.Empty(t, r.setAside(name), name)
				require.NoDirExists(t, filepath.Join(r.dir, name))
			}
		})
	}
}

func TestDropWithoutARecordSetsTheWholeTableAside(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newDropRig(t)
		isolate(r.Cluster)
		drop(t, r.Node("a"))
		require.NoError(t, engine.RemoveDropRecord(r.Node("a").Engine, "carts"))
		put(t, r.Node("b"), "carts", "order", "17")
		r.Converge()
		require.Equal(t, []string{`{"key":"changed","value":"1"}`, `{"key":"old","value":"1"}`, `{"key":"order","value":"17"}`}, r.setAside("b"))
	})
}

func TestSiblingsOfAThreeWayTableAreSetAsideAsTheirResult(t *testing.T) {
	for _, restarts := range []bool{false, true} { // after which no result is cached
		synctest.Test(t, func(t *testing.T) {
			r := newDropRig(t)
			activateAs(t, r.Node("a"), "sum", "sum")
			put(t, r.Node("a"), "carts", "k", "100")
			r.Net().Cut([]string{"a"}, []string{"b", "c"})
			r.Pass(2 * time.Second)
			drop(t, r.Node("a"))
			create(t, r.Node("a"), "carts", "")
			b := r.Node("b")
			read := get(t, b, "k")
			for _, value := range []string{"99", "99", "95"} {
				put(t, b, "carts", "k", value, kv.WithContext(read.Context))
			}
			if restarts {
				r.Crash("b")
				r.start("b")
			}
			r.Converge()
			for _, name := range []string{"b", "c"} {
				require.Equal(t, []string{`{"key":"k","value":"93"}`}, r.setAside(name), name)
			}
		})
	}
}

package sim

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sort"

	"github.com/kvnode/kvnode/strong/shard"
)

// run is what one run of a transaction's function read and wrote.
type run struct {
	// ended is 0 unless its client heard that it committed.
	began, ended int64
	isUnknown    bool
	version      shard.Version
	reads        []sight
	writes       []shard.Key
}

// sight is a read: of an absent key with version 0, else of what some run wrote.
type sight struct {
	key     shard.Key
	version shard.Version
	author  int
}

func (r *run) isCommitted() bool { return r.ended != 0 || r.version != 0 }

// checkRuns finds out whether the runs that committed are strictly serializable: whether the graph of
// who must come before whom has no cycle (A. Adya, "Weak Consistency", 1999, chapter 3).
func checkRuns(runs []*run) error {
	if err := resolve(runs); err != nil {
		return err
	}
	g := make(graph, 2*len(runs))
	writers, err := g.addWrites(runs)
	if err != nil {
		return err
	}
	g.addReads(runs, writers)
	g.addTime(runs)
	if cycle := g.cycle(); cycle != nil {
		var versions []shard.Version
		for _, i := range slices.DeleteFunc(cycle, func(i int) bool { return i >= len(runs) }) {
			versions = append(versions, runs[i].version)
		}
		return fmt.Errorf("the transactions at versions %v form a cycle", versions)
	}
	return nil
}

// resolve gives runs of unknown outcome the version under which somebody has read their writes.
func resolve(runs []*run) error {
	for _, r := range runs {
		for _, s := range r.reads {
			switch author := runs[s.author]; {
			case s.version == 0:
			case author.isUnknown && author.version == 0:
				author.version = s.version
			case !author.isCommitted():
				return fmt.Errorf("version %d of %v is of a transaction that did not commit", s.version, s.key)
			case author.version != s.version:
				return fmt.Errorf("one write of %v has the versions %d and %d", s.key, author.version, s.version)
			}
		}
	}
	return nil
}

// graph says for each run which ones come later. Behind the runs are the moments at which they ended.
type graph [][]int

func (g graph) order(before, after int) {
	if before != after {
		g[before] = append(g[before], after)
	}
}

// addWrites orders the writers of each key by their versions, and returns them so.
func (g graph) addWrites(runs []*run) (map[shard.Key][]int, error) {
	byVersion := map[shard.Version]int{}
	for i, r := range runs {
		if !r.isCommitted() || len(r.writes) == 0 {
			continue
		}
		if _, isTaken := byVersion[r.version]; isTaken {
			return nil, fmt.Errorf("two transactions have version %d", r.version)
		}
		byVersion[r.version] = i
	}
	writers := map[shard.Key][]int{}
	for _, version := range slices.Sorted(maps.Keys(byVersion)) {
		i := byVersion[version]
		for _, k := range runs[i].writes {
			if earlier := writers[k]; len(earlier) > 0 {
				g.order(earlier[len(earlier)-1], i)
			}
			writers[k] = append(writers[k], i)
		}
	}
	return writers, nil
}

// addReads puts a reader between the writer that it saw and the next.
func (g graph) addReads(runs []*run, writers map[shard.Key][]int) {
	for i, r := range runs {
		if !r.isCommitted() {
			continue
		}
		for _, s := range r.reads {
			if s.version != 0 {
				g.order(s.author, i)
			}
			all := writers[s.key]
			if next := sort.Search(len(all), func(j int) bool { return runs[all[j]].version > s.version }); next < len(all) {
				g.order(i, all[next])
			}
		}
	}
}

// addTime puts a run behind all that had ended when it began.
func (g graph) addTime(runs []*run) {
	var ended []int
	for i, r := range runs {
		if r.ended != 0 {
			ended = append(ended, i)
		}
	}
	slices.SortFunc(ended, func(a, b int) int { return cmp.Compare(runs[a].ended, runs[b].ended) })
	for j, i := range ended {
		g.order(i, len(runs)+j)
		g.order(len(runs)+max(j-1, 0), len(runs)+j)
	}
	for i, r := range runs {
		if j := sort.Search(len(ended), func(j int) bool { return runs[ended[j]].ended > r.began }); j > 0 {
			g.order(len(runs)+j-1, i)
		}
	}
}

// cycle returns one, or nil.
func (g graph) cycle() []int {
	entered, left := make([]bool, len(g)), make([]bool, len(g))
	var path []int
	var search func(int) bool
	search = func(i int) bool {
		switch {
		case left[i]:
			return false
		case entered[i]:
			path = path[slices.Index(path, i):]
			return true
		}
		entered[i], path = true, append(path, i)
		if slices.ContainsFunc(g[i], search) {
			return true
		}
		left[i], path = true, path[:len(path)-1]
		return false
	}
	for i := range g {
		if search(i) {
			return path
		}
	}
	return nil
}

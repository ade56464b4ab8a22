package check

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sort"
)

// Run records what one run of a transaction read and wrote. K is the type of the keys.
type Run[K comparable] struct {
	// Ended is 0 unless the client was told that the run committed.
	Began, Ended int64
	IsUnknown    bool
	Version      uint64
	Reads        []Observation[K]
	Writes       []K
}

// Observation is one read. Version 0 means that the key was absent. Otherwise the value was written
// by the run at index Author.
type Observation[K comparable] struct {
	Key     K
	Version uint64
	Author  int
}

func (r *Run[K]) isCommitted() bool { return r.Ended != 0 || r.Version != 0 }

// Serializable checks that the committed runs are strictly serializable, that is, that their
// dependency graph with real-time edges has no cycle (A. Adya, "Weak Consistency", 1999, chapter
// 3). As a side effect, it sets the Version of runs with unknown outcome whose writes were read.
func Serializable[K comparable](runs []*Run[K]) error {
	if err := resolve(runs); err != nil {
		return err
	}
	g := make(graph[K], 2*len(runs))
	writers, err := g.addWrites(runs)
	if err != nil {
		return err
	}
	g.addReads(runs, writers)
	g.addTime(runs)
	if cycle := g.cycle(); cycle != nil {
		var versions []uint64
		for _, i := range slices.DeleteFunc(cycle, func(i int) bool { return i >= len(runs) }) {
			versions = append(versions, runs[i].Version)
		}
		return fmt.Errorf("the transactions at versions %v form a cycle", versions)
	}
	return nil
}

// resolve infers the versions of runs with unknown outcome from the reads of their writes.
func resolve[K comparable](runs []*Run[K]) error {
	for _, r := range runs {
		for _, s := range r.Reads {
			switch author := runs[s.Author]; {
			case s.Version == 0:
			case author.IsUnknown && author.Version == 0:
				author.Version = s.Version
			case !author.isCommitted():
				return fmt.Errorf("version %d of %v is of a transaction that did not commit", s.Version, s.Key)
			case author.Version != s.Version:
				return fmt.Errorf("one write of %v has the versions %d and %d", s.Key, author.Version, s.Version)
			}
		}
	}
	return nil
}

// graph lists for each run the runs that must come after it. The second half of the nodes stands
// for the times at which runs ended, which keeps the number of real-time edges linear.
type graph[K comparable] [][]int

func (g graph[K]) order(before, after int) {
	if before != after {
		g[before] = append(g[before], after)
	}
}

// addWrites orders the writers of each key by version, and returns them in that order.
func (g graph[K]) addWrites(runs []*Run[K]) (map[K][]int, error) {
	byVersion := map[uint64]int{}
	for i, r := range runs {
		if !r.isCommitted() || len(r.Writes) == 0 {
			continue
		}
		if _, isTaken := byVersion[r.Version]; isTaken {
			return nil, fmt.Errorf("two transactions have version %d", r.Version)
		}
		byVersion[r.Version] = i
	}
	writers := map[K][]int{}
	for _, version := range slices.Sorted(maps.Keys(byVersion)) {
		i := byVersion[version]
		for _, k := range runs[i].Writes {
			if earlier := writers[k]; len(earlier) > 0 {
				g.order(earlier[len(earlier)-1], i)
			}
			writers[k] = append(writers[k], i)
		}
	}
	return writers, nil
}

// addReads orders each reader after the writer that it saw and before the next writer.
func (g graph[K]) addReads(runs []*Run[K], writers map[K][]int) {
	for i, r := range runs {
		if !r.isCommitted() {
			continue
		}
		for _, s := range r.Reads {
			if s.Version != 0 {
				g.order(s.Author, i)
			}
			all := writers[s.Key]
			if next := sort.Search(len(all), func(j int) bool { return runs[all[j]].Version > s.Version }); next < len(all) {
				g.order(i, all[next])
			}
		}
	}
}

// addTime orders each run after all runs that had ended when it began.
func (g graph[K]) addTime(runs []*Run[K]) {
	var ended []int
	for i, r := range runs {
		if r.Ended != 0 {
			ended = append(ended, i)
		}
	}
	slices.SortFunc(ended, func(a, b int) int { return cmp.Compare(runs[a].Ended, runs[b].Ended) })
	for j, i := range ended {
		g.order(i, len(runs)+j)
		g.order(len(runs)+max(j-1, 0), len(runs)+j)
	}
	for i, r := range runs {
		if j := sort.Search(len(ended), func(j int) bool { return runs[ended[j]].Ended > r.Began }); j > 0 {
			g.order(len(runs)+j-1, i)
		}
	}
}

// cycle returns a cycle of the graph, or nil.
func (g graph[K]) cycle() []int {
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

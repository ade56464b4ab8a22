package publisher

import (
	"slices"

	"github.com/kvnode/kvnode/internal/sync/feed"
)

// maxCachedNames bounds a selector's cache, which would otherwise keep the names of dropped tables.
const maxCachedNames = 1 << 14

// selector is a selection that caches its results. One goroutine uses it.
type selector struct {
	patterns feed.Selection
	results  map[string]bool
}

func newSelector(patterns feed.Selection) *selector {
	return &selector{patterns: patterns, results: map[string]bool{}}
}

func (s *selector) has(table string) bool {
	result, ok := s.results[table]
	if !ok {
		if len(s.results) == maxCachedNames {
			clear(s.results)
		}
		result = s.patterns.Has(table)
		s.results[table] = result
	}
	return result
}

// union returns the patterns of all selections, each once.
func union(selections ...feed.Selection) feed.Selection {
	all := slices.Concat(selections...)
	slices.Sort(all)
	return slices.Compact(all)
}

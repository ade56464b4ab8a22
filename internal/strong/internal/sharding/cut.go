package sharding

import (
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/internal/strong/store"
)

// chooseCut returns the first key of the new shard of a split, which is always the start of a key
// group. Unless an operator has chosen it, it is the median of the measure that is above its limit, and
// is empty if the shard has fewer than two groups.
func (s *snapshot) chooseCut() (string, error) {
	if s.cause == byOperator {
		return s.moving.From, nil
	}
	isAny := func(shard.Entry) bool { return true }
	lowest, err := s.findKey(s.Range.From, isAny)
	if lowest == "" {
		return "", err
	}
	second, err := s.findKey(GroupOf(lowest, s.Table.Separator).To, isAny)
	if second == "" {
		return "", err
	}
	median, err := s.median()
	return GroupOf(max(median, second), s.Table.Separator).From, err
}

func (s *snapshot) median() (string, error) {
	if s.cause == byLoad && s.moving.From != "" && s.Range.Has(s.moving.From) {
		return s.moving.From, nil
	}
	var seen shard.Size
	return s.findKey(s.Range.From, func(e shard.Entry) bool {
		seen.Keys, seen.Bytes = seen.Keys+1, seen.Bytes+int64(len(e.Key.Name())+len(e.Value))
		if s.cause == byBytes {
			return 2*seen.Bytes > s.size.Bytes
		}
		return 2*seen.Keys > s.size.Keys
	})
}

// findKey returns the first served key, from a given one on, that satisfies a predicate, or "".
func (s *snapshot) findKey(from string, fits func(shard.Entry) bool) (key string, err error) {
	span := spansOf(s.Range)[0]
	span.From = min(Rows.Key(from), span.To)
	err = s.view.Scan(span, store.Ascending, func(e shard.Entry) bool {
		if fits(e) {
			key = e.Key.Name()
		}
		return key == ""
	})
	return key, err
}

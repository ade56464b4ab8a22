package engine

import (
	"maps"

	"github.com/kvnode/kvnode/engine/internal/catalogue"
)

func (s *store) hasQuarantines() bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return len(s.facts.Quarantines) > 0
}

func (s *store) quarantineAt(key string) (catalogue.Quarantine, bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	q, ok := s.facts.Quarantines[key]
	return q, ok
}

// quarantines returns a copy of the quarantine records, by catalogue key.
func (s *store) quarantines() map[string]catalogue.Quarantine {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return maps.Clone(s.facts.Quarantines)
}

// quarantinesWithRestart returns only those for which a member restarts.
func (s *store) quarantinesWithRestart() map[string]catalogue.Quarantine {
	s.mu.RLock()
	defer s.mu.RUnlock()
	out := map[string]catalogue.Quarantine{}
	for key, q := range s.facts.Quarantines {
		if q.Restart {
			out[key] = q
		}
	}
	return out
}

func (s *store) numQuarantines() int {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return len(s.facts.Quarantines)
}

// hasRoomForQuarantine reports whether an end user's conflict may get another record.
func (s *store) hasRoomForQuarantine(endUser string) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	numOwn, bytes := 0, 0
	for _, q := range s.facts.Quarantines {
		bytes += quarantineOverhead + len(q.Key) + len(q.Reason) + len(q.Handler.Config) + len(q.EndUser)
		if q.EndUser == endUser {
			numOwn++
		}
	}
	return numOwn < maxQuarantinesOfUser && bytes < maxQuarantineBytes
}

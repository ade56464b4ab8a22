package spaces

// The members of spaces do not go back to those of a backup, because that would undo removals, blocks and erasures. But a
// table that was created again, or filled from an older backup, lacks spaces and has nothing of the kind to lose.

import (
	"context"
	"encoding/json"
	"iter"
	"strings"

	"github.com/kvnode/kvnode/kv"
)

// rights is what a table of members says about rights that were taken away.
type rights struct {
	// revokedAt has the spaceRow.RevokedAt of each space.
	revokedAt map[string]int64
	retired   map[string]bool
	// profiles has only those of blocked and erased users.
	profiles map[string]Profile
}

func newRights() rights {
	return rights{revokedAt: map[string]int64{}, retired: map[string]bool{}, profiles: map[string]Profile{}}
}

func (r rights) add(key string, value []byte) {
	var space spaceRow
	var p Profile
	kind, id, _ := strings.Cut(key, "/")
	switch kind + "/" {
	case spaceRows:
		if json.Unmarshal(value, &space) == nil {
			r.revokedAt[id] = space.RevokedAt
		}
	case retiredRows:
		r.retired[id] = true
	case profileRows:
		if json.Unmarshal(value, &p) == nil && (p.IsBlocked || p.ErasedAt != 0) {
			r.profiles[id] = p
		}
	}
}

// lacksSpacesOf reports whether the other table has a space that this one has never had.
func (r rights) lacksSpacesOf(other rights) bool {
	for id := range other.revokedAt {
		if _, exists := r.revokedAt[id]; !exists && !r.retired[id] {
			return true
		}
	}
	return false
}

// withdrawsFrom reports whether this table has taken away a right that the other one grants.
func (r rights) withdrawsFrom(other rights) bool {
	for id, at := range other.revokedAt {
		if r.retired[id] || r.revokedAt[id] > at {
			return true
		}
	}
	for account, p := range r.profiles {
		if theirs := other.profiles[account]; p.IsBlocked && !theirs.IsBlocked || p.ErasedAt > theirs.ErasedAt {
			return true
		}
	}
	return false
}

// MayBeReplacedBy reports whether the rows of a backup, by key, should replace the table of members. In doubt, they should not.
func (s *Service) MayBeReplacedBy(ctx context.Context, rows iter.Seq2[string, []byte]) bool {
	if s.Confirm(ctx) != nil {
		return false
	}
	snapshot, err := s.node().Snapshot(ctx, s.Table)
	if err != nil {
		return false
	}
	present, saved := newRights(), newRights()
	err = snapshot.Scan(func(e *kv.Entry) { present.add(e.Key, e.Value) })
	snapshot.Close()
	for key, value := range rows {
		saved.add(key, value)
	}
	return err == nil && present.lacksSpacesOf(saved) && !present.withdrawsFrom(saved)
}

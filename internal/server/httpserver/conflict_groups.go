package httpserver

import (
	"cmp"
	"context"
	"fmt"
	"net/http"

	"github.com/kvnode/kvnode/internal/server/gateway"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// conflictGroup selects a part of the journal by what people have to do about it.
type conflictGroup string

const (
	anyGroup conflictGroup = ""
	// undecidedGroup has the open conflicts that need a person.
	undecidedGroup conflictGroup = "undecided"
	// otherGroup has the conflicts that are not undecided, and have no overlaps.
	otherGroup conflictGroup = "other"
)

// minGroupBatch is the least number of entries that are read at a time to find those of a group.
const minGroupBatch = 1000

func groupParam(r *http.Request) (conflictGroup, error) {
	text, _ := param(r, "group")
	if g := conflictGroup(text); g == undecidedGroup || g == otherGroup || !hasParam(r, "group") {
		return g, nil
	}
	return anyGroup, fmt.Errorf("%w: group %.40q: use %s or %s", rest.ErrBadRequest, text, undecidedGroup, otherGroup)
}

// isUndecided reports whether kv.TableInfo.Undecided counts a conflict in this state.
func isUndecided(s kv.State) bool {
	return s == kv.Kept || s == kv.Failed || s == kv.Quarantined || s == kv.Disabled
}

func (g conflictGroup) has(c *kv.Conflict) bool {
	if isUndecided(c.State) {
		return g == undecidedGroup
	}
	return g == otherGroup && c.NumOverlaps == 0
}

// list returns the conflicts of the group that the options select. The limit applies after the group.
func (g conflictGroup) list(ctx context.Context, store gateway.View, opts []kv.JournalOption) ([]kv.Conflict, error) {
	if g == anyGroup {
		return store.Conflicts(ctx, opts...)
	}
	o := kv.GatherJournalOptions(opts...)
	limit := min(cmp.Or(o.Limit, kv.MaxListedConflicts), kv.MaxListedConflicts)
	o.Brief, o.Open, o.Limit = true, o.Open || g == undecidedGroup, max(limit, minGroupBatch)
	var found []kv.Conflict
	for {
		batch, err := store.Conflicts(ctx, func(asked *kv.JournalOptions) { *asked = o })
		if err != nil {
			return nil, err
		}
		for i := range batch {
			if g.has(&batch[i]) {
				found = append(found, batch[i])
			}
		}
		if len(found) >= limit || len(batch) < o.Limit {
			return found[:min(len(found), limit)], nil
		}
		o.Before, o.Limit = batch[len(batch)-1].ID, kv.MaxListedConflicts
	}
}

package engine

import (
	"fmt"
	"strings"

	"github.com/kvnode/kvnode/internal/model/erasure"
)

// maxDroppedMarkBytes bounds the marks of dropped tables, apart from those of the last one that had any. Somebody who drops a
// table in order to restore it needs all of its marks, and the memory limit has admitted those already.
const maxDroppedMarkBytes = 8 << 20

// limitDroppedMarks follows the drop of a table. It keeps the marks of the other dropped tables that fit, beginning with the
// table whose last erasure is the latest, and deletes the rest.
func (sh *sharedState) limitDroppedMarks(justDropped string) {
	var earlier []erasure.Summary
	var hasMarks bool
	for _, s := range sh.store.marks.Summaries() {
		name, _, _ := strings.Cut(s.Table, "/") // see markTable
		if name == justDropped {
			hasMarks = true
		} else if fact, _ := sh.store.tableFact(name); !fact.Live {
			earlier = append(earlier, s)
		}
	}
	if !hasMarks {
		return
	}
	var keptBytes int64
	for _, s := range earlier {
		if keptBytes+s.Bytes <= maxDroppedMarkBytes {
			keptBytes += s.Bytes
			continue
		}
		all := sh.store.marks.Where(s.Table, func(erasure.Record) bool { return true })
		sh.deleteMarks(keysOfMarks(s.Table, all), s.Latest+1)
		sh.report(Event{Kind: EventAlarm, Err: fmt.Errorf("the marks of dropped tables exceed %d MiB, so those of %s were deleted: "+
			"if you restore that table, repeat its erasures", maxDroppedMarkBytes>>20, s.Table)})
	}
}

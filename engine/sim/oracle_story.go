package sim

import (
	"errors"
	"fmt"
	"math"
	"strings"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/sim/ghost"
)

// storyID identifies the history of a key from the creation of its table until the drop.
type storyID struct {
	table string
	epoch uint64
	key   string
	at    string // for a local table, the memoryID of its node
}

// story is the causal history of one key.
type story = ghost.Story[storyID]

// holder identifies a node together with the data that it has. It stops matching the node once that
// loses its data, because node.memory then changes.
type holder struct {
	name   string
	memory int
	// isAuthor is set if the write was made on this node.
	isAuthor bool
}

// local is the table that is not replicated.
const local = "scratch"

func isLocal(table string) bool { return table == local }

// memoryID returns a string that identifies the node, and that changes whenever the node loses its
// data.
func (n *node) memoryID() string { return fmt.Sprint(n.name, " ", n.memory) }

// story returns the story of a key on this node.
func (n *node) story(table string, epoch uint64, key string) *story {
	id := storyID{table: table, epoch: epoch, key: key}
	if isLocal(table) {
		id.at = n.memoryID()
	}
	return n.w.stories.Story(id)
}

// errUnverifiable ends a history in which something happened that the guarantees allow but the
// oracle cannot follow.
var errUnverifiable = errors.New("the oracle cannot verify this history")

// The causes of errUnverifiable. Each is counted under its own name and under CountBeyond.
const (
	causeOutlasted  = CountBeyond + ": a member outlasted what the others remember"
	causeInherited  = CountBeyond + ": only lagging members are left"
	causeUnfollowed = CountBeyond + ": a write was made again in the step that removed its table"
)

// unfinishedShare is the fraction of histories that may end with errUnverifiable.
const unfinishedShare = 0.001

// abandonIfExcused ends the history with errUnverifiable if one of its causes explains the node's
// versions.
func (n *node) abandonIfExcused(s *story, held engine.Held) {
	var cause string
	switch {
	case n.w.err != nil:
		return
	case n.bringsBack(s, held):
		cause = causeOutlasted
	case n.inherits(s, held):
		cause = causeInherited
	case n.showsUnfollowed(s, held):
		cause = causeUnfollowed
	default:
		return
	}
	n.w.err = errUnverifiable
	n.w.counts[CountBeyond]++
	n.w.counts[cause]++
}

// CheckUnfinished returns an error, which names the causes, if the oracle gave up on more than one
// in a thousand of the histories that were counted. The limit is rounded up, so that one such
// history does not fail a short run.
func (c Counts) CheckUnfinished(histories int) error {
	if c[CountBeyond] <= int(math.Ceil(float64(histories)*unfinishedShare)) {
		return nil
	}
	var causes []string
	for _, cause := range []string{causeOutlasted, causeInherited, causeUnfollowed} {
		if c[cause] > 0 {
			causes = append(causes, fmt.Sprintf("%s (%d)", strings.TrimPrefix(cause, CountBeyond+": "), c[cause]))
		}
	}
	return fmt.Errorf("%d of %d histories were not checked to their end, more than one in a thousand: %s", c[CountBeyond], histories, strings.Join(causes, "; "))
}

package sim

import (
	"fmt"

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

// holder identifies a node's memory, which changes whenever the node loses it.
type holder struct {
	name   string
	memory int
	// isAuthor is set if the write was made on this node.
	isAuthor bool
}

// local is the table that is not replicated.
const local = "scratch"

func isLocal(table string) bool { return table == local }

// memoryID identifies the node and its current memory.
func (n *node) memoryID() string { return fmt.Sprint(n.name, " ", n.memory) }

// story returns the story of a key on this node.
func (n *node) story(table string, epoch uint64, key string) *story {
	id := storyID{table: table, epoch: epoch, key: key}
	if isLocal(table) {
		id.at = n.memoryID()
	}
	return n.w.stories.Story(id)
}

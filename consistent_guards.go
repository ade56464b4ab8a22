package kvnode

import (
	"context"
	"fmt"
)

const lacksConflicts = "has no conflicts and no handler"

// checkCreation keeps the engine, which knows nothing of consistent tables, from taking the name of one.
func (n *Node) checkCreation(ctx context.Context, name string, c Consistency) error {
	switch {
	case c != "" && c != Eventual:
		return fmt.Errorf("%w: consistency %.40q: use %s or %s", ErrBadOption, c, Eventual, Strong)
	case n.isConsistent(ctx, name):
		return fmt.Errorf("%w: it has consistency=%s", ErrTableExists, Strong)
	}
	return nil
}

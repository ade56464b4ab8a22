package kvnode

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/kv/archive"
)

// The engine knows nothing of consistent tables. These checks keep its verbs from passing them over.

const lacksConflicts = "has no conflicts and no handler"

func (n *Node) checkCreation(ctx context.Context, name string, c Consistency) error {
	switch {
	case c != "" && c != Eventual:
		return fmt.Errorf("%w: consistency %.40q: use %s or %s", ErrBadOption, c, Eventual, Strong)
	case n.isConsistent(ctx, name):
		return fmt.Errorf("%w: it has consistency=%s", ErrTableExists, Strong)
	}
	return nil
}

func (n *Node) checkBackup(ctx context.Context, named []string) error {
	const instead = "name the other tables, and export a consistent one with 'kvnode scan TABLE --output json'"
	for _, table := range named {
		if _, err := n.engineFor(ctx, table, "cannot be backed up yet: "+instead); err != nil {
			return err
		}
	}
	switch {
	case len(named) > 0:
	case n.consistent != nil:
		names, err := n.consistent.Names(kv.WithTerms(ctx, Terms{}))
		if len(names) > 0 {
			return fmt.Errorf("%w: the consistent tables %q cannot be backed up yet: %s", ErrUnsupported, names, instead)
		}
		if err != nil && !errors.Is(err, ErrNoTable) {
			return fmt.Errorf("find out whether the backup would leave consistent tables out (one of named tables need not): %w", err)
		}
	case n.cfg.DataDir != "":
		if _, err := os.Stat(filepath.Join(n.cfg.DataDir, consistentFolder)); err == nil {
			return fmt.Errorf("%w: the backup would leave out what is in the folder %q of the data directory: "+
				"name the tables, or remove that folder if you need no consistent tables", ErrUnsupported, consistentFolder)
		}
	}
	return nil
}

func (n *Node) checkRestore(ctx context.Context, r io.ReadSeeker, named []string) error {
	names := n.consistentNames(ctx)
	if len(names) == 0 {
		return nil
	}
	if _, err := r.Seek(0, io.SeekStart); err != nil {
		return fmt.Errorf("read backup: %w", err)
	}
	contents, err := archive.Check(r)
	for _, t := range contents.Tables {
		if slices.Contains(names, t.Name) && (len(named) == 0 || slices.Contains(named, t.Name)) {
			return fmt.Errorf("table %s: %w: it has consistency=%s; drop it, or name the other tables", t.Name, ErrTableExists, Strong)
		}
	}
	return err
}

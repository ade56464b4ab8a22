package tablecopy

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/model/valueio"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// concurrentLoads is the number of values of a content table that are read at a time.
const concurrentLoads = 8

// errGap means that the source can no longer tell what has changed since a resume token.
var errGap = errors.New("the source no longer has the changes that the copy needs")

// source is the table that is read. It stays with one node until that fails.
type source struct {
	table

	nodes []*rest.Client // the first is in use
}

func (s *source) node() *rest.Client { return s.nodes[0] }

func (s *source) useNextNode() { s.nodes = append(s.nodes[1:], s.nodes[0]) }

func (s *source) close() {
	for _, node := range s.nodes {
		node.Close()
	}
}

// open describes the table at the first node that responds.
func (s *source) open(ctx context.Context) (err error) {
	for range len(s.nodes) {
		if err = s.describe(ctx, s.node()); err == nil || !isUnavailable(err) {
			break
		}
		s.useNextNode()
	}
	return err
}

// try runs a step, and after a transient failure runs it again at the next node.
func (s *source) try(ctx context.Context, step func() error) error {
	isTransient := func(err error) bool {
		_, isWrite := errors.AsType[*shell.KeyError](err) // see destination.explain
		// ErrConflict is for a value that was replaced while it was read.
		return !isWrite && (isUnavailable(err) || errors.Is(err, kv.ErrConflict))
	}
	return s.retry(ctx, isTransient, func() error {
		err := step()
		if err != nil && isTransient(err) {
			s.useNextNode()
		}
		return err
	})
}

// changes passes to take what has changed between a resume token and now, and returns the next token.
func (s *source) changes(ctx context.Context, since string, take func(kv.Change) error) (token string, _ error) {
	changes, err := s.node().WatchSince(ctx, s.name, kv.Pattern{}, since)
	if err != nil {
		return "", err
	}
	for change, err := range changes {
		switch {
		case errors.Is(err, kv.ErrCompacted), change.Mark == kv.Restarted:
			return "", errGap
		case err != nil:
			return "", err
		case change.Mark == kv.Synced:
			return change.Token, nil
		case change.Mark == "":
			change.Entry.Deleted = change.Deleted
			if err := take(change); err != nil {
				return "", err
			}
		}
	}
	return "", fmt.Errorf("%w: the watch ended", kv.ErrClosed)
}

// get returns the current entry of a key, which is Deleted if the key is absent.
func (s *source) get(ctx context.Context, key string) (kv.Entry, error) {
	e, err := s.node().Get(ctx, s.name, key)
	switch {
	case errors.Is(err, kv.ErrNotFound):
		return kv.Entry{Key: key, Deleted: true}, nil
	case errors.Is(err, kv.ErrValueTooLarge): // it has all but the value
		return e, nil
	}
	return e, err
}

// isOmitted reports whether an entry has only the hash and size of its value.
func isOmitted(e kv.Entry) bool { return !e.Deleted && valueio.IsOmitted(e.Value, e.Content) }

// isLoadable reports whether an entry lacks a value that fits into a batch.
func isLoadable(e kv.Entry) bool { return isOmitted(e) && e.Content.Size <= kv.MaxValueBytes }

// load fills in the loadable values. One that has changed meanwhile remains omitted, since it may now
// have any size.
func (s *source) load(ctx context.Context, entries []kv.Entry) error {
	loads, ctx := errgroup.WithContext(ctx)
	loads.SetLimit(concurrentLoads)
	for i, e := range entries {
		if isLoadable(e) {
			loads.Go(func() error { return s.loadValue(ctx, &entries[i]) })
		}
	}
	return loads.Wait()
}

func (s *source) loadValue(ctx context.Context, e *kv.Entry) error {
	from, err := s.node().OpenValue(ctx, s.name, e.Key)
	if errors.Is(err, kv.ErrNotFound) {
		e.Deleted = true
		return nil
	}
	if err == nil {
		defer func() { _ = from.Close() }() // it was only read
		if now := kv.ContentOf(from); now != nil && now.Hash == e.Content.Hash {
			e.Value = make([]byte, e.Content.Size)
			_, err = io.ReadFull(from, e.Value)
		}
	}
	if err != nil {
		return fmt.Errorf("key %s: %w", shell.Quoted(e.Key), err)
	}
	return nil
}

// gather makes the node fetch every write that a connected member has acknowledged, and returns the
// members that are not connected. A node does so before the first byte of a backup, which is the only
// request that waits for all members. A watch of a strong table starts with a linearizable read anyway.
func (s *source) gather(ctx context.Context) (absent []string, _ error) {
	if s.isStrong || s.isLocal {
		return nil, nil
	}
	ctx, cancel := s.withTimeout(ctx)
	defer cancel()
	before, err := s.node().Members(ctx)
	if err != nil {
		return nil, err
	}
	if len(before) > 1 {
		if err := s.node().Backup(ctx, refusingWriter{}, kv.BackupTables(s.name)); err != nil && !errors.Is(err, errHasBegun) {
			return nil, err
		}
	}
	after, err := s.node().Members(ctx)
	for _, m := range slices.Concat(before, after) {
		if (!m.Connected || !m.Ready) && !slices.Contains(absent, m.Name) {
			absent = append(absent, m.Name)
		}
	}
	return absent, err
}

var errHasBegun = errors.New("the backup has begun")

// refusingWriter ends a backup at its first bytes.
type refusingWriter struct{}

func (refusingWriter) Write([]byte) (int, error) { return 0, errHasBegun }

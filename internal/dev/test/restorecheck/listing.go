package restorecheck

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"time"

	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/kv"
)

// ErrViolation marks an observation that the rule of restores forbids.
var ErrViolation = errors.New("a restore was not all or nothing")

var errDown = errors.New("the node is down")

// clientPrefix starts the keys that clients write.
const clientPrefix = "w/"

func isClientKey(key string) bool { return strings.HasPrefix(key, clientPrefix) }

// listing is what one scan has shown.
type listing struct {
	contents contents
	written  map[string]bool
}

// list scans the keys at one node. A scan may fail, but one that succeeds must show a whole table.
func (t *Table) list(ctx context.Context, s Store) (listing, error) {
	if s == nil {
		return listing{}, errDown
	}
	var keys []string
	for e, err := range s.Scan(ctx, t.Name, kv.Query{KeysOnly: true, AnyOrder: true}) {
		switch {
		case errors.Is(err, kv.ErrNoTable) && len(keys) == 0:
			return listing{contents: noTable}, nil
		case err != nil:
			return listing{}, err
		}
		keys = append(keys, e.Key)
	}
	return listingOf(keys)
}

func listingOf(keys []string) (listing, error) {
	l, counts := listing{contents: noKeys, written: map[string]bool{}}, map[contents]int{}
	for _, key := range keys {
		if isClientKey(key) {
			l.written[key] = true
			continue
		}
		_, generation, _ := strings.Cut(key, "/")
		l.contents = contents(generation)
		counts[l.contents]++
	}
	if len(counts) > 1 || len(counts) == 1 && counts[l.contents] != numKeys {
		return l, fmt.Errorf("%w: a scan has shown these numbers of the %d keys of each backup: %v", ErrViolation, numKeys, counts)
	}
	return l, nil
}

// agreedListing returns the listing of all nodes, or an error if they differ.
func (t *Table) agreedListing(ctx context.Context) (first listing, _ error) {
	for i, n := range t.nodes {
		l, err := t.list(ctx, n())
		switch {
		case err != nil:
			return l, fmt.Errorf("node %d: %w", i, err)
		case i == 0:
			first = l
		case l.contents != first.contents || !maps.Equal(l.written, first.written):
			return l, fmt.Errorf("node 0 has %q and %d writes, but node %d has %q and %d", first.contents, len(first.written), i, l.contents, len(l.written))
		}
	}
	return first, nil
}

// retry calls do until it succeeds or finds a violation, or ctx is done.
func retry(ctx context.Context, do func() error) error {
	return wait.Retry(ctx, wait.KeepCause(ctx, do), func(err error) (time.Duration, bool) { return thinkTime, !errors.Is(err, ErrViolation) })
}

// thinkTime is the pause between two requests.
const thinkTime = 25 * time.Millisecond

// pause waits for a client's think time. It returns false if ctx is done.
func pause(ctx context.Context) bool {
	return wait.Sleep(ctx, thinkTime)
}

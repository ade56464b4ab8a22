package tablecopy

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// Bounds of the exponential backoff between attempts.
const (
	firstRetryPause   = 50 * time.Millisecond
	longestRetryPause = time.Second
)

// traits are the properties of a table that matter to a copy.
type traits struct {
	isStrong, isSharded, isBag, isContent, isRedis, isLocal, isOwned, isCache, isCounter bool
	// isDurable is set if an acknowledged write survives a restart of all nodes.
	isDurable bool
}

func traitsOf(t kv.TableInfo) traits {
	o := t.Options
	return traits{
		isStrong: kinds.Has(o, kinds.Linearizable), isSharded: kinds.Has(o, kinds.KeyRanges), isBag: kinds.Has(o, kinds.ManyValues),
		isContent: kinds.Has(o, kinds.References), isRedis: kinds.Has(o, kinds.TypedValues), isLocal: kinds.Has(o, kinds.Unreplicated),
		isOwned: kinds.Has(o, kinds.OwnedKeys), isCache: o.Evict == kv.EvictLRU,
		isCounter: t.Active != nil && t.Active.Plugin == "counter" && !kinds.Has(o, kinds.TypedValues),
		isDurable: o.Storage == kv.OnDisk && o.Sync == "",
	}
}

// movesSiblings reports whether the table's siblings can be read and written as they are.
func (t traits) movesSiblings() bool { return !t.isStrong && !t.isContent && !t.isRedis }

// table is one side of a copy.
type table struct {
	traits

	name string
	// timeout limits a request, and the retries after a failure. Zero means no limit.
	timeout time.Duration
	// info and status describe the table and its node at the start.
	info   kv.TableInfo
	status kv.Status
	// holders are the members that had the table at the last checkRestarts.
	holders []clock.Actor
}

func (t *table) withTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	if t.timeout == 0 {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, t.timeout)
}

func (t *table) describe(ctx context.Context, node *rest.Client) (err error) {
	ctx, cancel := t.withTimeout(ctx)
	defer cancel()
	if t.info, err = node.Table(ctx, t.name); err == nil {
		t.traits = traitsOf(t.info)
		t.status, err = node.Status(ctx)
		t.holders = t.holdersOf(t.status.Members)
	}
	return err
}

func (t *table) hasKeys(ctx context.Context, node *rest.Client) (bool, error) {
	ctx, cancel := t.withTimeout(ctx)
	defer cancel()
	page, err := node.ScanPage(ctx, t.name, kv.Query{AnyOrder: true, KeysOnly: true, Limit: 1})
	return len(page.Entries) > 0, err
}

// isSameAs recognizes a cluster by its members, since it may have any number of addresses.
func (t *table) isSameAs(other *table) bool {
	return t.name == other.name && slices.ContainsFunc(t.status.Members, func(m kv.Member) bool {
		return m.Incarnation == other.status.Actor && (m.Self || !t.isLocal)
	})
}

var errReplaced = errors.New("the table was restored, or dropped and created again, during the copy")

// checkEpoch fails if the name now belongs to another table than at the start.
func (t *table) checkEpoch(ctx context.Context, node *rest.Client) error {
	ctx, cancel := t.withTimeout(ctx)
	defer cancel()
	now, err := node.Table(ctx, t.name)
	if err == nil && now.Epoch != t.info.Epoch {
		return errReplaced
	}
	return err
}

// retry calls try until it succeeds, fails with an error that is not transient, or has kept failing for
// the timeout.
func (t *table) retry(ctx context.Context, isTransient func(error) bool, try func() error) error {
	var failingSince time.Time
	var pause time.Duration
	return wait.Retry(ctx, try, func(err error) (time.Duration, bool) {
		if failingSince.IsZero() {
			failingSince = time.Now()
		}
		pause = wait.NextPause(pause, firstRetryPause, longestRetryPause)
		return pause, isTransient(err) && (t.timeout == 0 || time.Since(failingSince)+pause < t.timeout)
	})
}

// isUnavailable reports whether an error may go away by itself.
func isUnavailable(err error) bool { return rest.ProblemOf(err).Exit == rest.ExitUnavailable }

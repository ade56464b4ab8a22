package gateway

// A node that lacks the memberships which a device has seen still serves it the keys that its token grants. The device
// keeps its spaces as they are meanwhile; see feed.Access.SpacesPaused.

import (
	"context"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/internal/sync/feed/publisher"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/internal/users/spaces"
	"github.com/kvnode/kvnode/kv"
)

// A paused feed looks for the members every pauseCheckInterval. It ends after maxPause, since another node may have them.
const pauseCheckInterval, maxPause = time.Second, time.Minute

var errPauseEnded = reword.As("the members of spaces may be available again: open a new feed", kv.ErrNotReady)

// canPauseSpaces reports whether a device can keep its spaces, and has any use for a feed without them.
func (v View) canPauseSpaces(req *feed.Request, seen uint64) bool {
	hasOtherKeys := slices.ContainsFunc(req.Copies, func(c feed.Copy) bool {
		keys := v.user.Keys(access.Read, c.Table)
		return keys.All || !feed.WithoutSpaces(keys).IsEmpty()
	})
	return req.PausesSpaces && seen > 0 && hasOtherKeys
}

// pauseSpaces takes the spaces out of a feed, and ends it once the node knows the version that the device has seen.
func (v View) pauseSpaces(ctx context.Context, client *publisher.Client, s *spaces.Service, seen uint64) {
	client.PausedTables = slices.Concat(s.Shared, s.Authored)
	client.SpacesEpoch = nil
	client.SpacesVersion = func(table string) string {
		if !s.Covers(table) {
			return ""
		}
		return strconv.FormatUint(seen, 10) // the next node may be behind too
	}
	client.Keys = func(role access.Role, table string, o kv.TableOptions) access.Keys {
		keys := v.Keys(role, table, o)
		if !s.Covers(table) {
			return keys
		}
		return pausedKeys(role, keys)
	}
	var hasEnded atomic.Bool
	client.CheckLogin = func() error {
		if err := v.checkFeed(); err != nil {
			return err
		}
		if hasEnded.Load() || v.ownSpaces() != s {
			return errPauseEnded
		}
		return nil
	}
	client.OnChange = func(changed func()) func() {
		return afterPause(ctx, s, seen, func() {
			hasEnded.Store(true)
			changed()
		})
	}
}

// pausedKeys removes the spaces, but keeps a readable table from becoming forbidden.
func pausedKeys(role access.Role, keys access.Keys) access.Keys {
	others := feed.WithoutSpaces(keys)
	if hasOnlySpaces := others.IsEmpty() && !keys.IsEmpty(); hasOnlySpaces && role == access.Read {
		return feed.KeysWith(spaces.EmptyPrefix)
	}
	return others
}

// afterPause calls end in a goroutine when a pause is over, or else during stop.
func afterPause(ctx context.Context, s *spaces.Service, seen uint64, end func()) (stop func()) {
	ctx, cancel := context.WithTimeout(ctx, maxPause)
	var task sync.WaitGroup
	task.Go(func() {
		defer end()
		for wait.Sleep(ctx, pauseCheckInterval) {
			if s.Ready() == nil && s.Await(ctx, seen) == nil {
				return
			}
		}
	})
	return func() {
		cancel()
		task.Wait()
	}
}

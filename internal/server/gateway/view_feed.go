package gateway

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/internal/sync/feed/publisher"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/internal/users/spaces"
	"github.com/kvnode/kvnode/kv"
)

var errReplicaOfEndUser = fmt.Errorf("%w: an end user can follow the cluster only as a device: add --data, or use a login from the users file", access.ErrForbidden)

var errSpacesReplaced = reword.As("the settings of spaces have changed: open a new feed", kv.ErrNotReady)

// Feeds serves read replicas. Its methods are those of [publisher.Publisher].
type Feeds interface {
	Serve(ctx context.Context, client publisher.Client, req feed.Request, sink publisher.Sink) error
	Sync(user, id string, s feed.Sync) error
	Confirm(user, id string, deliveries []push.Delivery)
	SendEntry(ctx context.Context, user, id string, r feed.EntryRequest, w io.Writer) error
	OptionsOf(table string) kv.TableOptions
}

// Feed writes the feed of a read replica; see [publisher.Publisher.Serve]. It has only the tables that
// the user may watch, and follows changes of the user's rights. Rights on prefixes count only for a device.
func (v View) Feed(ctx context.Context, req feed.Request, sink publisher.Sink) error {
	if err := v.checkFeed(); err != nil {
		return err
	}
	client := publisher.Client{
		User:       v.user.Name(),
		MayRead:    func(table string) bool { return v.check(Watch, table) == nil },
		Keys:       v.Keys,
		CheckLogin: v.checkFeed,
		Charge:     func(table string, d time.Duration) { v.noteScan(ctx, table, d) },
	}
	if req.FollowsReports && v.gateway.node != nil {
		client.Reports = v.followReports(ctx)
	}
	if v.user.IsEndUser() {
		if !req.IsDevice {
			return errReplicaOfEndUser
		}
		if err := cmp.Or(v.gateway.users.CheckCPU(v.limited()), v.checkUnsharedCopies(req)); err != nil {
			return err
		}
		client.HidesAddresses, client.Charge = true, func(table string, d time.Duration) { v.chargeScan(ctx, table, d) }
		if err := v.followSpaces(ctx, &client, &req); err != nil {
			return err
		}
		if err := v.followRecords(&client); err != nil {
			return err
		}
	}
	return v.gateway.feeds.Serve(ctx, client, req, sink)
}

// followSpaces makes the feed of an end user follow the memberships. If the node is behind the device, it pauses the
// spaces, or fails.
func (v View) followSpaces(ctx context.Context, client *publisher.Client, req *feed.Request) error {
	seen, s := publisher.CutSpacesVersion(req), v.ownSpaces()
	var hasSpaces atomic.Bool
	hasSpaces.Store(seen > 0)
	client.SpacesVersion = func(table string) string {
		if !v.ownSpaces().Covers(table) || s == nil {
			return ""
		}
		version := s.VersionOf(client.User)
		hasSpaces.CompareAndSwap(false, version > 0)
		return strconv.FormatUint(version, 10)
	}
	client.CheckLogin = func() error {
		current := v.ownSpaces()
		switch err := v.checkFeed(); {
		case err != nil:
			return err
		case !current.HasMembersOf(s):
			return errSpacesReplaced
		case s != nil && hasSpaces.Load():
			return current.Ready() // a table that is dropped for a restore must not look like a removal from all spaces
		}
		return nil
	}
	if s == nil {
		return nil
	}
	client.SpacesEpoch = s.Epoch
	client.OnChange = func(changed func()) func() { return s.Watch(client.User, changed) }
	client.SpacesProofs = func(prefixes []string) map[string]string { return s.Proofs(client.User, prefixes) }
	err := v.awaitMembers(ctx, s, req, seen)
	if err == nil || !v.canPauseSpaces(req, seen) {
		return err
	}
	v.pauseSpaces(ctx, client, s, seen)
	return nil
}

// checkUnsharedCopies keeps a node whose users file is out of date from taking a device's spaces away.
func (v View) checkUnsharedCopies(req feed.Request) error {
	s := v.ownSpaces()
	req.Copies = slices.DeleteFunc(slices.Clone(req.Copies), func(c feed.Copy) bool { return s.Covers(c.Table) })
	if publisher.CutSpacesVersion(&req) == 0 {
		return nil
	}
	return v.gateway.spaces.ConfirmSettings()
}

// awaitMembers returns nil if the node knows enough of the user's memberships for a feed.
func (v View) awaitMembers(ctx context.Context, s *spaces.Service, req *feed.Request, seen uint64) error {
	tables := slices.DeleteFunc(slices.Concat(s.Shared, s.Authored), func(table string) bool { return !req.Tables.Has(table) })
	hasCopy := slices.ContainsFunc(req.Copies, func(c feed.Copy) bool { return s.Covers(c.Table) })
	hasKeys := slices.ContainsFunc(tables, func(table string) bool { return !v.user.Keys(access.Read, table).IsEmpty() })
	switch {
	case hasCopy || hasKeys:
		return s.Await(ctx, seen)
	case len(tables) > 0: // a new device would show these tables as empty
		return s.ConfirmUser(ctx, v.user.Name())
	}
	return nil
}

// SyncFeed asks for an answer in one of the user's feeds; see [publisher.Publisher.Sync].
func (v View) SyncFeed(id string, s feed.Sync) error {
	if err := v.checkFeed(); err != nil {
		return err
	}
	return v.gateway.feeds.Sync(v.user.Name(), id, s)
}

// ConfirmInFeed lets one of the user's feeds confirm the delivered writes of a push; see [publisher.Publisher.Confirm].
func (v View) ConfirmInFeed(id string, writes []push.Write, answers []push.Answer) error {
	if err := v.checkFeed(); err != nil {
		return err
	}
	var deliveries []push.Delivery
	for i, a := range answers {
		if a.Outcome == push.Delivered {
			deliveries = append(deliveries, push.Delivery{Table: writes[i].Table, TableID: a.TableID, Key: writes[i].Key, Context: a.Context})
		}
	}
	v.gateway.feeds.Confirm(v.user.Name(), id, deliveries)
	return nil
}

// SendFeedEntry writes a large entry of one of the user's feeds; see [publisher.Publisher.SendEntry].
func (v View) SendFeedEntry(ctx context.Context, id string, r feed.EntryRequest, w io.Writer) error {
	if err := v.checkFeed(); err != nil {
		return err
	}
	return v.gateway.feeds.SendEntry(ctx, v.user.Name(), id, r, w)
}

func (v View) checkFeed() error {
	if err := v.check(Feed); err != nil || v.gateway.feeds != nil {
		return err
	}
	return ErrNotImplemented
}

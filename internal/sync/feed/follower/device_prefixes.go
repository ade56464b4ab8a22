package follower

// A device that follows only some prefixes. It connects again when they change, and package feed describes the
// catch-up. A key can be used if the device follows it now, and did so when the table's copy was published.
//
// Throughout, a nil *access.Keys stands for a device without prefixes, which follows all keys.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
)

// ErrNotFollowed refuses a read or a queued write outside a device's prefixes.
var ErrNotFollowed = reword.As("the device does not follow these keys", kv.ErrUnsupported)

var (
	errOtherPrefixes = errors.New("the device is connecting again, with other prefixes")
	errNotCopied     = reword.As("device not ready: the prefix is not copied yet: connect the device, and try again", kv.ErrNotReady)
)

// Follow adds a prefix, and waits until it is copied. It stays followed if ctx is done first.
func (f *Follower) Follow(ctx context.Context, prefix string) (err error) {
	f.step(func(now time.Duration) { err = f.machine.Follow(now, prefix) })
	if err != nil {
		return err
	}
	defer f.AddWaiter()()
	lacksPrefix := func(t *table) bool { return t.status == copying || t.hasCopy() && !hasKey(t.followed, prefix) }
	return f.await(ctx, func(s *Snapshot) (bool, error) {
		switch {
		case !hasKey(s.followed, prefix):
			return false, notFollowed(prefix)
		case !s.hasStarted || s.hasTable(lacksPrefix):
			return true, s.notReady("the prefix %.128q is not copied yet", prefix)
		}
		return false, s.storageError
	})
}

// Unfollow removes a prefix that Follow has added.
func (f *Follower) Unfollow(prefix string) (err error) {
	f.step(func(now time.Duration) { err = f.machine.Unfollow(now, prefix) })
	return cmp.Or(err, f.Snapshot().storageError)
}

// Follow is the input of [Follower.Follow].
func (m *Machine) Follow(now time.Duration, prefix string) error {
	if m.isConfigured(prefix) || slices.Contains(m.state.prefixes, prefix) {
		return nil
	}
	return m.changePrefixes(now, append(slices.Clip(m.state.prefixes), prefix))
}

// Unfollow is the input of [Follower.Unfollow].
func (m *Machine) Unfollow(now time.Duration, prefix string) error {
	if i := slices.Index(m.state.prefixes, prefix); i >= 0 {
		return m.changePrefixes(now, slices.Delete(slices.Clone(m.state.prefixes), i, i+1))
	}
	switch {
	case m.state.isClosed:
		return errClosed
	case hasKey(m.state.followed, prefix):
		return fmt.Errorf("%w: %.128q is followed through the configuration or a shorter prefix: change Prefixes, or unfollow that one", kv.ErrUnsupported, prefix)
	}
	return nil
}

func (m *Machine) isConfigured(prefix string) bool {
	configured := m.cfg.Device.Prefixes
	return configured == nil || feed.KeysWith(configured...).Has(prefix)
}

func (m *Machine) changePrefixes(now time.Duration, added []string) error {
	if m.state.isClosed {
		return errClosed
	}
	if err := m.setPrefixes(added); err != nil {
		return err
	}
	m.isChanged = true
	if c := m.conn; c != nil && !areSameKeys(c.followed, m.state.followed) {
		m.reopen(now, errOtherPrefixes)
	}
	return nil
}

// reopen replaces the connection by one to the same core.
func (m *Machine) reopen(now time.Duration, cause error) {
	c := m.conn
	m.dropConnection(cause)
	m.connect(now, c.name, c.Addr)
}

// setPrefixes replaces the prefixes that the device follows beyond those of its configuration.
func (m *Machine) setPrefixes(added []string) error {
	if m.cfg.Device.Prefixes == nil {
		return nil
	}
	all := slices.Concat(m.cfg.Device.Prefixes, added)
	if err := feed.CheckPrefixes(all); err != nil {
		return err
	}
	m.state.prefixes = added
	m.state.followed = new(feed.KeysWith(all...))
	return nil
}

// requestPrefixes adds the prefixes to the request for a feed.
func (m *Machine) requestPrefixes(r *feed.Request) {
	r.Followed = m.state.followed
	for i, c := range r.Copies {
		t := m.state.tables[c.Table]
		r.PausesSpaces = r.PausesSpaces || t.access.Spaces != ""
		hasOtherPrefixes := m.state.followed != nil && !areSameKeys(t.followed, m.state.followed)
		if hasOtherPrefixes || t.hasLiveSpaces() { // the user may have joined a space since
			r.Followed = cmp.Or(r.Followed, &access.Keys{All: true})
			r.Copies[i].Keys = &t.access.Read
		}
	}
}

// followedIn returns what a device follows of a table. Prefixes apply to the kind of table in which rights on them do.
func followedIn(t *table, followed *access.Keys) *access.Keys {
	if followed == nil || !kinds.IsPlain(t.options) {
		return nil
	}
	return followed
}

// dropOtherKeys removes the rows that the feed no longer has, at the start of a catch-up.
func (d *draft) dropOtherKeys(old *table) {
	if !old.hasCopy() || feed.Intersect(old.access.Read, d.access.Read).Equal(old.access.Read) {
		return
	}
	for _, key := range d.rows.tree.Keys() {
		if !feed.HasKey(d.access.Read, key) {
			d.set(key, nil)
		}
	}
}

// CheckFollowed returns an error if a table has a copy that says nothing about a key, because of the device's prefixes.
func (s *Snapshot) CheckFollowed(table, key string) error {
	if t := s.tables[table]; t.hasCopy() {
		return s.scopeOf(t).checkKey(key)
	}
	return nil
}

// CheckFollowed is [Snapshot.CheckFollowed] for all keys with a prefix.
func (r Reader) CheckFollowed(prefix string) error { return r.scope.checkKey(prefix) }

// scope says which keys of a copy can be used. The zero value allows all.
type scope struct{ followed, copied *access.Keys }

func (s *Snapshot) scopeOf(t *table) scope { return scope{followedIn(t, s.followed), t.followed} }

func (s scope) checkKey(key string) error {
	switch {
	case !hasKey(s.followed, key):
		return notFollowed(key)
	case !hasKey(s.copied, key):
		return errNotCopied
	}
	return nil
}

func (s scope) checkRange(r backend.Range) error {
	switch {
	case !hasRange(s.followed, r):
		return notFollowed(r.From)
	case !hasRange(s.copied, r):
		return errNotCopied
	}
	return nil
}

func notFollowed(key string) error {
	return fmt.Errorf("%w, from %.128q on: select keys within one of its prefixes, or add one with --prefixes (Follow)", ErrNotFollowed, key)
}

func hasKey(keys *access.Keys, key string) bool { return keys == nil || feed.HasKey(*keys, key) }

func hasRange(keys *access.Keys, r backend.Range) bool {
	if keys == nil || keys.All {
		return true
	}
	return r.To != "" && slices.ContainsFunc(keys.Prefixes, func(prefix string) bool {
		end := []byte(prefix)
		end[len(end)-1]++ // UTF-8 has no byte 255
		return prefix <= r.From && r.To <= string(end)
	})
}

func areSameKeys(a, b *access.Keys) bool {
	if a == nil || b == nil {
		return a == b
	}
	return a.Equal(*b)
}

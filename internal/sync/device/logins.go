package device

// A device keeps a queue for each user under whose login it has run. Package login says which one a login gets.

import (
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/sync/device/login"
	"github.com/kvnode/kvnode/internal/sync/device/queue"
	"github.com/kvnode/kvnode/internal/sync/feed/follower"
	"github.com/kvnode/kvnode/kv"
)

var (
	errQueueChanged = reword.As("device not ready: its login or its queue has changed during the request: see 'kvnode pending ls'", kv.ErrNotReady)
	errUnknownUser  = reword.As("device not ready: its access token is new, and it shows no data until a node has named the token's user", kv.ErrNotReady)
	errOwnWrites    = reword.As("the device has pending writes of its present user: run 'kvnode pending wait' first", kv.ErrConflict)
)

// users says whose data the device uses, and whose it hides. It is never changed once it is published.
type users struct {
	table login.Table
	login login.Login
	// current is nil while the login's user is unknown.
	current *login.Entry
	// numWrites counts the undelivered writes in each hidden queue.
	numWrites map[uint64]int
}

func (u *users) hasHiddenWrites(e login.Entry) bool { return u.numWrites[e.Queue] > 0 }

func (u *users) uses(queue uint64) bool { return u.current != nil && u.current.Queue == queue }

func (u *users) usesSameQueueAs(other *users) bool {
	if other.current == nil {
		return u.current == nil
	}
	return u.uses(other.current.Queue)
}

// Question says whether the device has to ask a node for the user of its login.
func (d *Device) Question() login.Question {
	u := d.users.Load()
	return login.QuestionOf(u.login, u.current)
}

// LoginProblem returns why the device uses nobody's data, or nil.
func (d *Device) LoginProblem() error {
	if d.users.Load().current == nil {
		return errUnknownUser
	}
	return nil
}

// Hidden describes the pending writes of the other users.
func (d *Device) Hidden() (all []kv.HiddenWrites) {
	u := d.users.Load()
	for _, e := range u.table.Entries {
		if u.hasHiddenWrites(e) {
			all = append(all, kv.HiddenWrites{User: e.Name(), Writes: u.numWrites[e.Queue]})
		}
	}
	return all
}

// report counts hidden writes as blocked, so that the cluster's operators learn of them.
func (d *Device) report() (id string, _ kv.PendingSummary) {
	summary := d.Summary()
	for _, hidden := range d.Hidden() {
		summary.Writes += hidden.Writes
		summary.Blocked += hidden.Writes
	}
	return d.state.Load().id, summary
}

// issuer differs between the queues, since a context names a position in one of them.
func (d *Device) issuer() queue.Issuer {
	if e := d.users.Load().current; e != nil && d.cfg.Issuer != 0 {
		return d.cfg.Issuer ^ queue.Issuer(e.Queue<<1) // the lowest bit stays set
	}
	return d.cfg.Issuer
}

// SetLogin gives the device the data of a login. Unless it fails, it calls apply, which must give the transports
// that login. If the user changes, no feed or push is in progress during that call.
func (d *Device) SetLogin(l login.Login, apply func(login.Question)) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.isClosed {
		return errClosed
	}
	old := d.users.Load()
	next := &users{login: l}
	next.table, next.current = old.table.Select(l)
	notify := func() { apply(d.Question()) }
	if !next.usesSameQueueAs(old) {
		d.stopWorkersLocked()
		defer d.startWorkersLocked()
		return d.switchLocked(next, notify)
	}
	if err := d.saveUsers(next); err != nil {
		return err
	}
	d.users.Store(next)
	notify()
	return nil
}

// ReleaseHidden makes another user's hidden writes the device's own, and returns their number. It fails while the
// device has writes of its own, because two queues cannot be merged.
func (d *Device) ReleaseHidden(user string) (int, error) {
	return d.changeHidden(user, func(old *users, hidden login.Entry) error {
		d.stopWorkersLocked()
		defer d.startWorkersLocked()
		switch {
		case old.current == nil:
			return errUnknownUser
		case d.queue == nil:
			return d.Problem()
		case len(slices.Collect(d.queue.Keys())) > 0:
			return errOwnWrites
		}
		next := &users{table: old.table.Exchanged(*old.current, hidden), login: old.login, current: new(*old.current)}
		next.current.Queue = hidden.Queue
		return d.switchLocked(next, func() {})
	})
}

// DiscardHidden deletes another user's hidden writes, and returns their number.
func (d *Device) DiscardHidden(user string) (int, error) {
	return d.changeHidden(user, func(old *users, hidden login.Entry) error {
		next := &users{table: old.table.Without(hidden), login: old.login, current: old.current}
		if err := d.saveUsers(next); err != nil {
			return err
		}
		d.users.Store(next)
		d.follower.RequestSync() // for the report
		return nil
	})
}

func (d *Device) changeHidden(user string, change func(*users, login.Entry) error) (int, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	u := d.users.Load()
	i := slices.IndexFunc(u.table.Entries, func(e login.Entry) bool { return e.Name() == user && u.hasHiddenWrites(e) })
	switch {
	case d.isClosed:
		return 0, errClosed
	case i < 0:
		return 0, reword.As(fmt.Sprintf("the device hides no writes of the user %.64q: 'kvnode pending ls' names the users", user), kv.ErrNotFound)
	}
	if err := change(u, u.table.Entries[i]); err != nil {
		return 0, err
	}
	return u.numWrites[u.table.Entries[i].Queue], nil
}

// loadUsers selects the data of the login with which the device starts.
func (d *Device) loadUsers() error {
	if d.cfg.Logins == nil {
		d.users.Store(&users{table: login.Initial(), current: &login.Entry{}})
		return nil
	}
	stored, err := d.cfg.Logins.LoadLogins()
	if err != nil {
		return fmt.Errorf("load the device's logins: %w", err)
	}
	d.users.Store(&users{table: stored})
	next := &users{login: d.cfg.Login}
	next.table, next.current = stored.Select(d.cfg.Login)
	if err := d.saveUsers(next); err != nil {
		return err
	}
	d.users.Store(next)
	d.cfg.Logins.Use(next.current)
	return nil
}

// saveUsers counts the writes that next will hide, and stores its table.
func (d *Device) saveUsers(next *users) error {
	old := d.users.Load()
	next.numWrites = map[uint64]int{}
	for _, e := range next.table.Entries {
		n, isCounted := old.numWrites[e.Queue]
		if !isCounted && !next.uses(e.Queue) {
			var err error
			if n, err = d.countWrites(e.Queue); err != nil {
				return fmt.Errorf("load the pending writes of the user %s: %w", e.Name(), err)
			}
		}
		next.numWrites[e.Queue] = n
	}
	maps.DeleteFunc(next.numWrites, func(queue uint64, _ int) bool { return next.uses(queue) })
	next.table = next.table.Pruned(next.hasHiddenWrites)
	if reflect.DeepEqual(next.table, old.table) {
		return nil
	}
	if err := d.cfg.Logins.SaveLogins(next.table); err != nil {
		return fmt.Errorf("store the device's login: %w", err)
	}
	return nil
}

func (d *Device) countWrites(id uint64) (int, error) {
	records, err := d.cfg.Logins.LoadQueue(id)
	if err != nil {
		return 0, err
	}
	q, err := queue.Open(queue.Config{}, records, d.now())
	if err != nil {
		return 0, err
	}
	return q.Summary(d.now()).Writes, nil
}

// switchLocked replaces the queue and the copy with those of next, and calls between while there is neither.
// The workers must be stopped.
func (d *Device) switchLocked(next *users, between func()) error {
	if err := d.saveUsers(next); err != nil {
		return err
	}
	for _, w := range d.waiters {
		// A caller whose time is up checks once more, and would take the other queue for a drained one.
		w.check = func(*step) (bool, error) { return true, errQueueChanged }
		w.result <- errQueueChanged
	}
	d.queue, d.keysToRefresh, d.waiters = nil, nil, nil
	d.follower.Restart(func() []follower.Pending {
		d.users.Store(next)
		d.cfg.Logins.Use(next.current)
		between()
		if err := d.load(); err != nil { // the steps try again
			d.state.Store(&state{})
			d.noteFailure(err)
			return nil
		}
		d.publishState()
		return d.pendingOf(slices.Collect(d.queue.Keys()))
	})
	return nil
}

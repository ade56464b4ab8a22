package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/base/counter"
	"github.com/kvnode/kvnode/kv"
)

// The tables used by clients that update, count and write expiring keys.
const (
	seats    = "seats"
	hits     = "hits"
	sessions = "sessions"
)

// updaters simulates clients that use Update, Incr and expiring keys, and checks the results
// without package ghost. Each Update appends a unique name to the list stored at a key, so a lost
// update shows as a missing name.
type updaters struct {
	w        *world
	updates  []*update
	sessions expiry
	// taken maps a result to the call that got it. A result is the versions that an Update
	// replaced, or the value that an Incr returned. Two calls can get the same one only if the key
	// had two homes.
	taken map[string]*update
	// wereApart is set if a home decided while two ready nodes were not connected.
	wereApart bool
	// hasCallers is set if there are also clients that call functions.
	hasCallers bool
}

// update is one call of Update, Incr or CallCommand.
type update struct {
	tableKey

	name  string
	by    int64
	began time.Time
	// holders are the nodes known to have had the update. It must survive if one of them keeps its
	// data.
	holders   []holder
	isApplied bool
	// isAcknowledged is set once its client has been told that it was written, by a node of site.
	isAcknowledged bool
	site           string
}

// drawUpdaters decides whether this history uses updaters instead of the usual clients, and returns
// nil if not. Otherwise it also turns off some faults in the profile. It has its own random source,
// so that it does not change the other histories.
func drawUpdaters(w *world) *updaters {
	r := rand.New(rand.NewPCG(w.options.Seed, 0x686f6d65))
	if r.Float64() > 0.08 && !w.options.Updates && !w.options.Functions {
		return nil
	}
	v := &w.profile
	v.skew, v.skews, v.upgrade, v.twins, v.full, v.garbage = 0, 0, 0, 0, 0, 0
	if r.Float64() < 0.4 { // only joins, delays and duplicates
		*v = v.only(Join | Delay | Duplicate)
		if v.calls = 20 * time.Millisecond; w.options.Faults.Has(Join) {
			v.joins = 4 * time.Second
		}
	}
	return &updaters{w: w, hasCallers: hasCallers(w.options), taken: map[string]*update{}, sessions: expiry{w: w, sure: map[clock.Actor]bool{}}}
}

// call makes one random call.
func (u *updaters) call(n *node) {
	at := tableKey{pick(u.w, []string{seats, seats, hits, hits, sessions}), pick(u.w, keys())}
	_, isThere := n.driver.TableEpoch(at.table)
	switch {
	case !n.driver.Ready() || n.paused || n.stopping && u.w.options.GracefulStops:
	case !isThere:
		_ = n.create(at.table, kv.TableOptions{Handler: "counter", Storage: u.w.storage()})
	case at.table == sessions:
		u.sessions.call(n)
	default:
		u.do(n, &update{tableKey: at, name: strconv.Itoa(len(u.updates)), by: 1 + u.w.rand.Int64N(3)})
	}
	if u.hasCallers {
		callers{u}.call(n)
	}
}

func (u *updaters) do(n *node, d *update) {
	u.updates, d.began = append(u.updates, d), u.w.now
	var got string
	level := kv.WithAck(pick(u.w, kv.AckLevels()))
	n.run(u.homeCallOf(d), []string{d.key}, func(ctx context.Context, e *engine.Engine) (err error) {
		got, err = d.call(ctx, e, level)
		return err
	}, func(err error) { u.told(n, d, got, err) })
}

func (u *updaters) homeCallOf(d *update) *homeCall {
	return &homeCall{what: fmt.Sprint("update ", d.name, " of ", d.tableKey), decides: func(home *node, _ engine.Decision) engine.Observer {
		return observer{func(err error) { u.decided(home, d, err) }, func(int, error) {}}
	}}
}

// call makes the call and returns the counter value, or the versions that were replaced.
func (d *update) call(ctx context.Context, e *engine.Engine, level kv.WriteOption) (got string, err error) {
	if d.table == hits {
		counted, err := e.Incr(ctx, d.table, d.key, d.by, level)
		return strconv.FormatInt(counted.Number, 10), err
	}
	_, err = e.Update(ctx, d.table, d.key, func(there kv.Entry) ([]byte, error) {
		got = describe(there)
		return []byte(strings.Join(append(namesIn(there), d.name), " ")), nil
	}, level)
	return got, err
}

func namesIn(e kv.Entry) (names []string) {
	for _, v := range e.Siblings {
		names = append(names, strings.Fields(string(v.Value))...)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func (u *updaters) decided(home *node, d *update, err error) {
	if err != nil {
		return
	}
	if d.isApplied = true; home.disk == nil {
		d.holders = append(d.holders, holder{name: home.name, memory: home.memory})
	}
	u.wereApart = u.wereApart || u.areApart()
}

// areApart reports whether two ready nodes are not connected.
func (u *updaters) areApart() bool {
	ready := slices.DeleteFunc(u.w.up(), func(n *node) bool { return !n.driver.Ready() })
	return slices.ContainsFunc(ready, func(n *node) bool {
		met := n.driver.Awaited()
		return slices.ContainsFunc(ready, func(m *node) bool { return m != n && !slices.Contains(met, m.actor) })
	})
}

// isQuiet reports whether every key has had only one home at a time.
func (u *updaters) isQuiet() bool { return u.w.profile.isFaultFree() && !u.wereApart }

// told checks the answer that a client got. In a history without faults, no two calls may get the
// same result as long as all ready nodes have been connected.
func (u *updaters) told(n *node, d *update, got string, err error) {
	isQuiet := u.isQuiet()
	if err != nil {
		if isQuiet && !errors.Is(err, kv.ErrNoQuorum) && !errors.Is(err, kv.ErrOverloaded) && (!n.stopping || !errors.Is(err, kv.ErrClosed)) {
			u.w.fail("%s: no faults were injected, but update %s fails: %w", n.name, d.name, err)
		}
		return
	}
	u.w.counts[CountUpdate]++
	d.isAcknowledged, d.site = true, n.site
	d.holders = append(d.holders, holder{name: n.name, memory: n.memory})
	if got = fmt.Sprint(d.tableKey, " ", got); n.isPerSite(d.table) {
		got += " in site " + n.site
	}
	u.checkUnderPartialView(n, d, u.taken[got])
	if other := u.taken[got]; other != nil {
		if u.w.counts[CountTwoHomes]++; isQuiet {
			u.w.fail("updates %s and %s have both got %s", other.name, d.name, got)
		}
	}
	u.taken[got] = d
}

// check verifies the lists and counters once the cluster has converged. An update must be included
// if one of its holders has kept its data, and must not be if no home applied it. No increment may
// be counted twice.
func (u *updaters) check() {
	for _, n := range u.w.staying() {
		for _, key := range keys() {
			if u.w.err == nil {
				u.checkNames(n, tableKey{seats, key})
				u.checkNames(n, tableKey{claims, key})
				u.checkSum(n, tableKey{hits, key})
			}
		}
		u.sessions.check(n)
	}
}

func (u *updaters) checkNames(n *node, at tableKey) {
	names := namesIn(n.get(at))
	for _, d := range u.updates {
		if _, has := slices.BinarySearch(names, d.name); d.tableKey == at && (has && !d.isApplied || !has && u.w.remembers(d.holders)) {
			u.w.fail("%s has update %s of %v: %v; applied %v, at %v", n.name, d.name, at, has, d.isApplied, d.holders)
		}
	}
}

func (u *updaters) checkSum(n *node, at tableKey) {
	var least, most int64
	for _, d := range u.updates {
		if d.tableKey == at && d.isApplied {
			most += d.by
		}
		if d.tableKey == at && u.w.remembers(d.holders) {
			least += d.by
		}
	}
	var versions []counter.Counter
	for _, v := range n.get(at).Siblings {
		c, err := counter.Parse(v.Value, uint64(v.Stamp))
		if versions = append(versions, c); err != nil {
			u.w.fail("%s reads %v: %w", n.name, at, err)
		}
	}
	if sum, _ := counter.Merge(versions).Number(); sum < least || sum > most {
		u.w.fail("%s has counted %d at %v, and not %d to %d", n.name, sum, at, least, most)
	}
}

// get reads a key for which the oracle has no story.
func (n *node) get(at tableKey) (entry kv.Entry) {
	// Without a table, the entry is empty.
	_, _ = n.driver.Call(func(ctx context.Context, e *engine.Engine) (err error) {
		entry, err = e.Get(ctx, at.table, at.key)
		return err
	}, nil)
	return entry
}

// clockError is how far a node's view of the cluster time may lag, since heartbeats take time.
const clockError = 600 * time.Millisecond

// expiry writes keys with a time to live, in a cluster where one clock is a day off, and checks
// that they expire on time.
type expiry struct {
	w   *world
	all []session
	// sure holds the actors that have heard from enough clocks to outvote the wrong one.
	sure map[clock.Actor]bool
}

// session is a key that is written once and then expires.
type session struct {
	key     string
	expires time.Time
	author  holder
}

// call writes a new session and reads the most recent ones.
func (x *expiry) call(n *node) {
	if !x.isSure(n) {
		return
	}
	ttl := pick(x.w, []time.Duration{time.Second, 3 * time.Second, time.Hour})
	s := session{key: strconv.Itoa(len(x.all)), expires: x.w.now.Add(ttl), author: holder{name: n.name, memory: n.memory}}
	err := n.invoke("begin session "+s.key, func(ctx context.Context, e *engine.Engine) error {
		_, err := e.Put(ctx, sessions, []kv.KV{{Key: s.key}}, kv.WithTTL(ttl), kv.WithAck(kv.AckLocal))
		return err
	}, func(int, error) {})
	if err == nil {
		x.all = append(x.all, s)
	}
	for _, s := range x.all[max(0, len(x.all)-16):] {
		x.read(n, s)
	}
}

// isSure reports whether a node knows the correct cluster time, because it has heard from two other
// members without undue delay. That cannot be relied on in histories with pauses, slow nodes or
// forgotten members.
func (x *expiry) isSure(n *node) bool {
	if v := x.w.profile; v.forgetAfter+v.absences+v.pauses+v.slows > 0 || x.sure[n.actor] {
		return x.sure[n.actor]
	}
	met := n.connected()
	x.sure[n.actor] = len(slices.DeleteFunc(x.w.up(), func(m *node) bool {
		return !m.driver.Ready() || !slices.Contains(met, m.actor) || m.driver.Mark("", "") != n.driver.Mark("", "")
	})) >= 2
	return x.sure[n.actor]
}

func (x *expiry) read(n *node, s session) {
	held, _ := n.driver.Held(sessions, s.key)
	has := len(held.Versions) > 0 || n.disk == nil && s.author == holder{name: n.name, memory: n.memory}
	switch left, isSeen := s.expires.Sub(x.w.now), n.get(tableKey{sessions, s.key}).Exists(); {
	case isSeen && left < -clockError:
		x.w.fail("%s shows session %s, which expired %v ago", n.name, s.key, -left)
	case !isSeen && has && left > clockError:
		x.w.fail("%s does not show session %s, which has %v left", n.name, s.key, left)
	case !isSeen && has:
		x.w.counts[CountExpired]++
	}
}

// check checks that a node of a quiescent cluster has removed all expired keys.
func (x *expiry) check(n *node) {
	if x.w.err != nil || !x.isSure(n) {
		return
	}
	for _, s := range x.all {
		x.read(n, s)
		if held, _ := n.driver.Held(sessions, s.key); len(held.Versions) > 0 && s.expires.Before(x.w.now) {
			x.w.fail("%s still holds session %s", n.name, s.key)
		}
	}
}

package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/kvnode/kvnode/kv"
)

// shardWatcher watches the sharded table, and resumes at one node after another.
type shardWatcher struct {
	history *shardHistory
	// isFickle makes it often drop its token, and start a new watch.
	isFickle bool
	token    string
	stream   *changeStream
}

// changeStream is what a watcher has received without a restart.
type changeStream struct {
	// hasAll says that the stream began with all entries. Otherwise it knows only the keys that changed.
	hasAll   bool
	latest   map[string]kv.Entry
	versions map[string][]uint64
	// The stream must have every write that began after from and ended before to.
	from, to int64
}

func (x *shardWatcher) followBriefly(ctx context.Context) {
	s, w := x.history, x.history.w
	if x.isFickle && w.chance(0.4) {
		x.token = ""
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	w.after(w.upTo(4*time.Second), cancel)
	switch err := x.follow(ctx, s.cluster.any(), 1+w.rand.IntN(40)); {
	case errors.Is(err, kv.ErrCompacted):
		s.cluster.count("watch compacted")
	case !errors.Is(err, context.Canceled):
		s.expect(err)
	}
	w.sleep(w.upTo(pick(w, 100*ms, 1500*ms)))
}

// follow receives a number of changes or, if that is 0, all that there are so far.
func (x *shardWatcher) follow(ctx context.Context, at *shardHost, limit int) error {
	s, w := x.history, x.history.w
	since, began := x.token, w.nextSeq()
	if since == "" {
		since = pick(w, kv.SinceNow, kv.SinceStart)
	}
	changes, err := at.tables().WatchSince(ctx, shardedTable, kv.Pattern{}, since)
	if err != nil {
		return err
	}
	if since == kv.SinceNow {
		x.restart(false)
	}
	for c, err := range changes {
		w.tracef("watch at %s (fickle: %t): %s %s = %q %s, error %v", at.name, x.isFickle, c.Mark, c.Entry.Key, valueOf(c.Entry), c.Entry.Context, err)
		if err != nil {
			return err
		}
		if c.Mark == kv.Synced && x.stream.from < began {
			s.cluster.count("watch resumed")
		}
		x.receive(c, began)
		if limit--; limit == 0 || limit < 0 && c.Mark == kv.Synced {
			break
		}
	}
	return nil
}

func (x *shardWatcher) restart(hasAll bool) {
	l := x.history.ledger
	x.stream = &changeStream{hasAll: hasAll, latest: map[string]kv.Entry{}, versions: map[string][]uint64{}, from: l.w.nextSeq()}
	l.streams = append(l.streams, x.stream)
}

// receive records one event of a call that began at the given point.
func (x *shardWatcher) receive(c kv.Change, began int64) {
	l, s, key := x.history.ledger, x.stream, c.Entry.Key
	switch x.token = c.Token; {
	case c.Mark == kv.Restarted:
		x.restart(true)
	case c.Mark == kv.Synced: // what the watcher knows by now is as good as a scan
		s.to = began
		l.readAll(s.knows, began, s.latest)
	case c.Mark != "":
	case !c.Deleted:
		s.latest[key], s.versions[key] = c.Entry, append(s.versions[key], l.see(key, c.Entry))
	case s.knows(key) && s.latest[key].Value == nil:
		l.w.fail("a watcher was told of the removal of %s, which was absent", key)
	default:
		if s.latest[key] = (kv.Entry{}); strings.Contains(key, leaseSuffix) {
			x.history.cluster.count("expiry watched")
		}
	}
}

func (s *changeStream) knows(key string) bool {
	_, ok := s.latest[key]
	return ok || s.hasAll
}

// check verifies that the stream has a key's versions once each, in order and without a gap.
func (s *changeStream) check(key string, l *shardLedger) error {
	got, k := s.versions[key], l.byKey[key]
	if len(got) > 0 {
		// A stream that begins after a rollback cannot have the lost successors of its first entry.
		all := slices.DeleteFunc(k.versions(), func(v uint64) bool {
			at, a := l.rolledBackAt(key), l.writes[k.values[v]]
			return s.hasAll && a != nil && a.Began < at && at < s.from && !slices.Contains(got, v)
		})
		if all = all[slices.Index(all, got[0]):]; !slices.Equal(got, all[:min(len(got), len(all))]) {
			return fmt.Errorf("a watcher has seen the versions %v of %v", got, all)
		}
	}
	for _, a := range k.accesses {
		isDue := a.Writes && a.Value != "" && !a.IsUnknown && !a.hasFailed && s.from < a.Began && a.Ended < s.to
		if isDue && !slices.ContainsFunc(got, func(v uint64) bool { return k.values[v] == a.Value }) {
			return fmt.Errorf("a watcher has missed the write of %s", a.Value)
		}
	}
	return nil
}

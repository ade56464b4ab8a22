package sim

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/strong/check"
	"github.com/kvnode/kvnode/kv"
)

const constantValue = "constant"

// shardLedger records what clients have seen of the sharded table. No value is written twice. Its
// points in time are numbers from world.nextSeq.
type shardLedger struct {
	w      *world
	keys   []string
	byKey  map[string]*keyLedger
	writes map[string]*shardAccess // by value
	// lostAt is when several nodes were lost at once, or 0. recovered is what the recovery has reported.
	lostAt    int64
	recovered []kv.RecoveredRange
	streams   []*changeStream
}

type keyLedger struct {
	accesses []*shardAccess
	// values has the value of each version that anybody has seen.
	values map[uint64]string
}

// shardAccess is a read or a write. Its version is 0 if that is unknown, or the key is absent.
type shardAccess struct {
	check.Access

	keys    []string
	version uint64
	// minTTL is the table's option when a write began. hasFailed says that it must never take effect.
	minTTL    time.Duration
	hasFailed bool
	// repeatedUntil is when the latest request with its idempotency key ended. numInFlight have not.
	repeatedUntil int64
	numInFlight   int
}

func newShardLedger(w *world) *shardLedger {
	return &shardLedger{w: w, byKey: map[string]*keyLedger{}, writes: map[string]*shardAccess{}}
}

func (l *shardLedger) addKeys(keys ...string) {
	for _, key := range keys {
		l.keys, l.byKey[key] = append(l.keys, key), &keyLedger{values: map[uint64]string{}}
		if strings.HasSuffix(key, constantSuffix) {
			l.add(&shardAccess{keys: []string{key}, Writes: true, Value: constantValue})
		}
	}
}

func (l *shardLedger) add(a *shardAccess) {
	for _, key := range a.keys {
		l.byKey[key].accesses = append(l.byKey[key].accesses, a)
	}
}

func (l *shardLedger) predatesLoss(at int64) bool { return at < l.lostAt }

// begin records a write of a new value, whose outcome is unknown so far.
func (l *shardLedger) begin(minTTL time.Duration, keys ...string) *shardAccess {
	now := l.w.nextSeq()
	a := &shardAccess{keys: keys, minTTL: minTTL, Began: now, Writes: true, Value: strconv.FormatInt(now, 10), IsUnknown: true}
	l.writes[a.Value] = a
	l.add(a)
	return a
}

// end records an answer to a write. The first of the contexts, if any, is its version.
func (l *shardLedger) end(a *shardAccess, contexts []string, err error) {
	l.w.tracef("write %q to %v: %v, error %v", a.Value, a.keys, contexts, err)
	var version uint64
	if len(contexts) > 0 {
		version = l.see(a.keys[0], kv.Entry{Value: []byte(a.Value), Context: contexts[0]})
	}
	if a.IsUnknown && !errors.Is(err, kv.ErrOutcomeUnknown) {
		a.IsUnknown, a.Ended, a.version = false, l.w.nextSeq(), version
		a.hasFailed, a.IsRefused = err != nil, a.IsConditional && errors.Is(err, kv.ErrConflict)
	}
}

// replaced records what a successful write has overwritten. It must be called before end.
func (l *shardLedger) replaced(a *shardAccess, previous kv.Entry) {
	for _, key := range a.keys {
		l.read(key, a.Began, previous)
	}
	if a.IsUnknown && !a.IsConditional {
		a.IsConditional, a.Expects = true, valueOf(previous)
	}
}

func valueOf(e kv.Entry) string { return strings.TrimSpace(string(e.Value)) }

// see records that a key has had an entry at some time, and returns its version.
func (l *shardLedger) see(key string, e kv.Entry) uint64 {
	value, values := valueOf(e), l.byKey[key].values
	if value == "" {
		return 0
	}
	version, err := strconv.ParseUint(e.Context, 10, 64)
	if other, ok := values[version]; err != nil || ok && other != value {
		l.w.fail("%s has had %q and %q with the ETag %q", key, other, value, e.Context)
	}
	if a := l.writes[value]; a != nil && e.TTL != 0 && e.TTL < a.minTTL-time.Hour/2 {
		l.w.fail("%s = %s lives for %v, but was written after the table was altered to %v", key, value, e.TTL, a.minTTL)
	}
	values[version] = value
	return version
}

// read records a linearizable read that ends now.
func (l *shardLedger) read(key string, began int64, e kv.Entry) {
	l.add(&shardAccess{keys: []string{key}, version: l.see(key, e), Began: began, Ended: l.w.nextSeq(), Value: valueOf(e)})
}

// readAll records a read of whole key groups.
func (l *shardLedger) readAll(isRead func(key string) bool, began int64, found map[string]kv.Entry) {
	l.checkPairs(found)
	for _, key := range l.keys {
		if isRead(key) {
			l.read(key, began, found[key])
		}
	}
}

func (l *shardLedger) checkPairs(found map[string]kv.Entry) {
	for prefix := range strings.SplitSeq(keyPrefixes, "") {
		if left, right := valueOf(found[prefix+leftSuffix]), valueOf(found[prefix+rightSuffix]); left != right {
			l.w.fail("the key group %s/ is torn: %q and %q", prefix, left, right)
		}
	}
}

func (l *shardLedger) check() error {
	for _, key := range l.keys {
		k, rolledBackAt := l.byKey[key], l.rolledBackAt(key)
		err := cmp.Or(l.checkAppliedOnce(k, rolledBackAt), k.checkLinearizable(rolledBackAt), k.checkVersionsRise())
		for _, s := range l.streams {
			err = cmp.Or(err, s.check(key, l))
		}
		if err != nil {
			for _, a := range k.accesses {
				l.w.tracef("access %+v", *a)
			}
			return fmt.Errorf("key %s (nodes lost at %d, recovered %v): %w", key, l.lostAt, l.recovered, err)
		}
	}
	return nil
}

// rolledBackAt returns when a key may have gone back to an earlier value, or 0. Every copy has the
// constants, so those may vanish only from a range that is reported as entirely lost.
func (l *shardLedger) rolledBackAt(key string) int64 {
	for _, r := range l.recovered {
		if (backend.Range{From: r.From, To: r.To}).Has(key) && (r.Node == "" || !strings.HasSuffix(key, constantSuffix)) {
			return l.lostAt
		}
	}
	return 0
}

func (k *keyLedger) versions() []uint64 { return slices.Sorted(maps.Keys(k.values)) }

func (l *shardLedger) checkAppliedOnce(k *keyLedger, rolledBackAt int64) error {
	seen := map[string]uint64{}
	for _, version := range k.versions() {
		value := k.values[version]
		switch a := l.writes[value]; {
		case a != nil && a.hasFailed:
			return fmt.Errorf("the write of %s has failed, but has taken effect", value)
		case seen[value] != 0 && (a == nil || a.Began > rolledBackAt):
			return fmt.Errorf("%s has had the ETags %d and %d", value, seen[value], version)
		}
		seen[value] = version
	}
	return nil
}

// checkVersionsRise verifies that a write has a higher version than anything seen before it began, also
// across a recovery.
func (k *keyLedger) checkVersionsRise() error {
	for _, a := range k.accesses {
		for i := 0; a.Writes && a.version != 0 && i < len(k.accesses); i++ {
			if b := k.accesses[i]; b.Ended < a.Began && b.version >= a.version {
				return fmt.Errorf("%s has got the ETag %d after %s had %d", a.Value, a.version, b.Value, b.version)
			}
		}
	}
	return nil
}

// checkLinearizable checks the accesses before and after a rollback separately. The second part may
// start from any earlier value, but must not lose a write that began after the nodes were lost.
func (k *keyLedger) checkLinearizable(rolledBackAt int64) error {
	var before, after []check.Access
	for _, a := range k.accesses {
		unknown := check.Access{Began: a.Began, Writes: true, Value: a.Value, IsUnknown: true}
		switch {
		case a.hasFailed && !a.IsRefused:
		case a.Began >= rolledBackAt:
			after = append(after, a.Access)
		case !a.IsUnknown && a.Ended < rolledBackAt:
			if before = append(before, a.Access); a.repeatedUntil > rolledBackAt { // its receipt may be lost
				after = append(after, unknown)
			}
		case a.Writes && !a.hasFailed:
			before, after = append(before, unknown), append(after, unknown)
		}
	}
	if !check.IsLinearizable(before) || !continuesFromAny(before, after) {
		return errors.New("its accesses are not linearizable")
	}
	return nil
}

// continuesFromAny reports whether the later accesses are linearizable if the key starts out absent, or
// with the value of one earlier write.
func continuesFromAny(earlier, later []check.Access) bool {
	return check.IsLinearizable(later) || slices.ContainsFunc(earlier, func(a check.Access) bool {
		return a.Writes && !a.IsRefused && check.IsLinearizable(append([]check.Access{{Writes: true, Value: a.Value}}, later...))
	})
}

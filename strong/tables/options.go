package tables

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"

	"github.com/kvnode/kvnode/kv"
)

var validName = regexp.MustCompile(`^[a-zA-Z0-9][a-zA-Z0-9_.-]{0,127}$`)

// Check returns an error if the name or the options are not valid for a strong table.
func Check(name string, o kv.TableOptions) error {
	if !validName.MatchString(name) {
		return kv.ErrBadTableName
	}
	const noConflicts = "a consistent table has no conflicts: leave it out"
	for _, rule := range []struct {
		isBroken    bool
		option, why string
	}{
		{!slices.Contains([]kv.TableType{"", kv.Set, kv.OrderedSet}, o.Type), "type", "use set or ordered_set"},
		{!slices.Contains([]kv.Storage{"", kv.InMemory, kv.OnDisk}, o.Storage), "storage", "use memory or disc"},
		{o.Unresolved != "", "unresolved", noConflicts},
		{o.Deletes != "", "deletes", noConflicts},
		{o.Handler != "", "handler", noConflicts},
		{o.Order != "", "order", "a majority orders the writes of a consistent table: leave it out"},
		{o.Local, "local", "a consistent table is replicated: leave it out"},
		{o.Sync != "" && o.Sync != kv.SyncAlways, "sync", "a consistent table is always synced: leave it out"},
	} {
		if rule.isBroken {
			return fmt.Errorf("%w: %s: %s", kv.ErrBadOption, rule.option, rule.why)
		}
	}
	if _, err := o.TTL.Duration(); err != nil {
		return fmt.Errorf("%w: %w", kv.ErrBadOption, err)
	}
	return checkAck(o.Ack)
}

func checkAck(level kv.AckLevel) error {
	if level != "" && !slices.Contains(kv.AckLevels(), level) {
		return fmt.Errorf("%w: ack %.40q: use quorum or all", kv.ErrBadOption, level)
	}
	return nil
}

// normalize returns validated options in the form in which a record stores them. Unset options are
// taken from others.
func normalize(o, others kv.TableOptions) kv.TableOptions {
	out := kv.TableOptions{Ack: kv.AckQuorum, Type: cmp.Or(o.Type, others.Type, kv.OrderedSet), Storage: cmp.Or(o.Storage, others.Storage, kv.OnDisk)}
	if cmp.Or(o.Ack, others.Ack) == kv.AckAll { // a majority satisfies all other levels
		out.Ack = kv.AckAll
	}
	if ttl, _ := cmp.Or(o.TTL, others.TTL).Duration(); ttl != kv.Forever {
		out.TTL = kv.TTLOf(ttl)
	}
	return out
}

// checkSameOptions returns an error that says how an existing table differs from the requested one.
func checkSameOptions(existing, req kv.TableOptions) error {
	switch req = normalize(req, existing); {
	case existing.Type != req.Type:
		return fmt.Errorf("%w: it has type=%s", kv.ErrTableExists, existing.Type)
	case existing.Storage != req.Storage:
		return fmt.Errorf("%w: it has storage=%s", kv.ErrTableExists, existing.Storage)
	case existing.Ack != req.Ack:
		return fmt.Errorf("%w: it has ack=%s", kv.ErrTableExists, existing.Ack)
	case existing.TTL != req.TTL:
		return fmt.Errorf("%w: it has ttl=%s", kv.ErrTableExists, cmp.Or(existing.TTL, kv.NoTTL))
	}
	return nil
}

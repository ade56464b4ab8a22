package engine

import (
	"fmt"
	"slices"
	"time"

	"github.com/kvnode/kvnode/kv"
)

const maxNameBytes = 128

// validName accepts 1 to 128 letters, digits, '-', '_' or '.', starting with a letter or digit.
func validName(s string) bool {
	if s == "" || len(s) > maxNameBytes || !alphanumeric(s[0]) {
		return false
	}
	for i := range len(s) {
		if !alphanumeric(s[i]) && s[i] != '-' && s[i] != '_' && s[i] != '.' {
			return false
		}
	}
	return true
}

func alphanumeric(c byte) bool {
	return 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9'
}

func validKey(key string) error {
	if key == "" || len(key) > MaxKeyBytes {
		return fmt.Errorf("%w, this one has %d", ErrBadKey, len(key))
	}
	return nil
}

// normalise fills the defaults of a table's options and refuses unknown ones with ErrBadOption.
func normalise(o TableOptions, name string) (TableOptions, error) {
	if o.Consistency != "" && o.Consistency != kv.Eventual {
		return o, fmt.Errorf("%w: consistency %.40q: an engine has only tables that are %s", ErrBadOption, o.Consistency, kv.Eventual)
	}
	o.Consistency = ""
	o.Type = orDefault(o.Type, Set)
	o.Ack = orDefault(o.Ack, AckAll)
	o.Unresolved = orDefault(o.Unresolved, Keep)
	o.Deletes = orDefault(o.Deletes, HiddenDeletes)
	o.Handler = orDefault(o.Handler, name)
	switch {
	case !slices.Contains([]TableType{Set, OrderedSet}, o.Type):
		return o, fmt.Errorf("%w: type %q: use %s or %s", ErrBadOption, o.Type, Set, OrderedSet)
	case !validAck(o.Ack):
		return o, errBadAck(o.Ack)
	case !slices.Contains([]Policy{Keep, LWW, RestartNode}, o.Unresolved):
		return o, fmt.Errorf("%w: unresolved %q: use %s, %s or %s", ErrBadOption, o.Unresolved, Keep, LWW, RestartNode)
	case !slices.Contains([]Deletes{HiddenDeletes, VisibleDeletes}, o.Deletes):
		return o, fmt.Errorf("%w: deletes %q: use %s or %s", ErrBadOption, o.Deletes, HiddenDeletes, VisibleDeletes)
	case !validStorage(o.Storage):
		return o, errBadStorage(o.Storage)
	case o.Sync != "" && o.Sync != SyncAlways && o.Sync.Patience() == 0:
		return o, fmt.Errorf("%w: sync %q: use %s, %s or a time such as 100ms", ErrBadOption, o.Sync, SyncAlways, SyncNever)
	case exceedsMaxSync(o.Sync):
		return o, fmt.Errorf("%w: sync %q: changes wait for %v at most: use that or a shorter time, or %s", ErrBadOption, o.Sync, kv.MaxSync, SyncNever)
	case o.Sync != "" && o.Storage == InMemory:
		return o, fmt.Errorf("%w: sync %q: a table in memory has no disc", ErrBadOption, o.Sync)
	case !validName(o.Handler):
		return o, fmt.Errorf("%w: handler %q: %w", ErrBadOption, o.Handler, ErrBadPluginName)
	case !slices.Contains([]kv.Order{"", kv.AnyOrder, kv.HomeOrder}, o.Order):
		return o, fmt.Errorf("%w: order %.40q: use %s or %s", ErrBadOption, o.Order, kv.AnyOrder, kv.HomeOrder)
	case o.Order == kv.HomeOrder && o.Local:
		return o, fmt.Errorf("%w: order %q: the keys of a local table are at home where they are written", ErrBadOption, o.Order)
	}
	ttl, err := o.TTL.Duration()
	if err != nil {
		return o, fmt.Errorf("%w: %w", ErrBadOption, err)
	}
	if o.TTL != "" {
		o.TTL = kv.TTLOf(ttl)
	}
	return o, nil
}

// withoutDefaults leaves out the defaults of options that the first release lacks, as the catalogue has them.
func withoutDefaults(o TableOptions) TableOptions {
	o.Sync, o.Order, o.TTL = unless(o.Sync, SyncAlways), unless(o.Order, kv.AnyOrder), unless(o.TTL, kv.NoTTL)
	return o
}

func unless[T ~string](v, usual T) T {
	if v == usual {
		return ""
	}
	return v
}

func validAck(a AckLevel) bool {
	return slices.Contains(kv.AckLevels(), a)
}

func errBadAck(a AckLevel) error {
	return fmt.Errorf("%w: ack %q: use %s, %s, %s or %s", ErrBadOption, a, AckLocal, AckOne, AckQuorum, AckAll)
}

// exceedsMaxSync says whether a time is beyond what changes wait at most.
func exceedsMaxSync(s Sync) bool {
	d, err := time.ParseDuration(string(s))
	return err == nil && d > kv.MaxSync
}

func validStorage(s Storage) bool {
	return slices.Contains([]Storage{"", InMemory, OnDisk}, s)
}

func errBadStorage(s Storage) error {
	return fmt.Errorf("%w: storage %.40q: use %s or %s", ErrBadOption, s, InMemory, OnDisk)
}

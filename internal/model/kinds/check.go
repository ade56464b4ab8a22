package kinds

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/kvnode/kvnode/internal/model/tablerules"
	"github.com/kvnode/kvnode/kv"
)

// Allows reports whether a user has a choice of an option's value in a table of the kind.
func (k Kind) Allows(option string) bool {
	own, base := &rows[k], &rows[k.Base()]
	return !slices.ContainsFunc(slices.Concat(own.excludes, own.ignores, base.excludes, base.ignores),
		func(e exclusion) bool { return e.option == option && !e.leavesChoice })
}

// CheckExcluded refuses the options that the kind's own row excludes, but not those of its base.
func (k Kind) CheckExcluded(o kv.TableOptions) error { return firstBroken(rows[k].excludes, o) }

// CheckIgnored refuses the options that the store of a kind outside the engine would ignore.
func (k Kind) CheckIgnored(o kv.TableOptions) error { return firstBroken(rows[k].ignores, o) }

func firstBroken(exclusions []exclusion, o kv.TableOptions) error {
	for _, e := range exclusions {
		if value := Named(e.option).Get(o); value != "" && value != e.except && (e.only == "" || value == e.only) {
			return fmt.Errorf("%w: %s", cmp.Or(e.err, kv.ErrBadOption), e.text)
		}
	}
	return nil
}

// checkIfSelected is CheckExcluded, if the options ask for the kind.
func (k Kind) checkIfSelected(o kv.TableOptions) error {
	if !selectedBy(&o).has(k) {
		return nil
	}
	return k.CheckExcluded(o)
}

// checkValues checks the named options in that order, or all if none is named. It skips those that the kind
// does not allow.
func (k Kind) checkValues(o kv.TableOptions, names ...string) error {
	chosen := options
	if len(names) > 0 {
		chosen = nil
	}
	for _, name := range names {
		chosen = append(chosen, Named(name))
	}
	for _, option := range chosen {
		if option.check == nil || !option.IsSet(o) || !k.Allows(option.Name) {
			continue
		}
		if err := option.check(o); err != nil {
			return err
		}
	}
	return nil
}

// ParseConsistency returns Eventual or Strong, whichever the options ask for. It returns kv.ErrBadOption
// if they ask for something else.
func ParseConsistency(o kv.TableOptions) (Kind, error) {
	switch o.Consistency {
	case "", kv.Eventual:
		return Eventual, nil
	case kv.Strong:
		return Strong, nil
	}
	return Eventual, oneOf("consistency", o.Consistency, kv.Eventual, kv.Strong)
}

// CheckSameConsistency refuses options for altering a table of the kind if they name another consistency.
func (k Kind) CheckSameConsistency(o kv.TableOptions) error {
	if asked, err := ParseConsistency(o); o.Consistency != "" && (err != nil || asked != k.Base()) {
		return fmt.Errorf("%w: consistency cannot be changed: create another table, and fill it with 'kvnode table copy'", kv.ErrBadOption)
	}
	return nil
}

// CheckStrong returns an error if the options are not valid for creating or altering a strong table.
func CheckStrong(o kv.TableOptions) error {
	o.Consistency = kv.Strong
	return cmp.Or(Strong.CheckExcluded(o), Strong.checkValues(o, "type", "ack", "storage", "ttl"), StrongRedis.checkIfSelected(o), Strong.checkValues(o))
}

// oneOf returns kv.ErrBadOption unless an option has one of the allowed values.
func oneOf[T ~string](option string, value T, allowed ...T) error {
	if slices.Contains(allowed, value) {
		return nil
	}
	words := make([]string, len(allowed))
	for i, a := range allowed {
		words[i] = string(a)
	}
	last := len(words) - 1
	return fmt.Errorf("%w: %s %.40q: use %s or %s", kv.ErrBadOption, option, value, strings.Join(words[:last], ", "), words[last])
}

func checkHandler(o kv.TableOptions) error {
	if !tablerules.IsName(o.Handler) {
		return fmt.Errorf("%w: handler %q: %w", kv.ErrBadOption, o.Handler, kv.ErrBadPluginName)
	}
	return nil
}

func checkSync(o kv.TableOptions) error {
	delay, _ := time.ParseDuration(string(o.Sync))
	switch {
	case o.Sync != kv.SyncAlways && o.Sync.Patience() == 0:
		return fmt.Errorf("%w: sync %q: use %s, %s or a time such as 100ms", kv.ErrBadOption, o.Sync, kv.SyncAlways, kv.SyncNever)
	case delay > kv.MaxSync:
		return fmt.Errorf("%w: sync %q: changes wait for %v at most: use that or a shorter time, or %s", kv.ErrBadOption, o.Sync, kv.MaxSync, kv.SyncNever)
	case o.Storage == kv.InMemory:
		return fmt.Errorf("%w: sync %q: a table in memory has no disk", kv.ErrBadOption, o.Sync)
	}
	return nil
}

func checkTTL(o kv.TableOptions) error {
	if _, err := o.TTL.Duration(); err != nil {
		return fmt.Errorf("%w: %w", kv.ErrBadOption, err)
	}
	return nil
}

func checkCopies(o kv.TableOptions) error {
	if o.Copies < 0 || o.Copies > kv.MaxCopies {
		return fmt.Errorf("%w: copies %d: use a number from 1 to %d", kv.ErrBadOption, o.Copies, kv.MaxCopies)
	}
	return nil
}

// CheckShardPolicy returns kv.ErrBadOption if a field that is set is out of range.
func CheckShardPolicy(p kv.ShardPolicy) error {
	switch {
	case min(p.Min, p.Max) < 0 || max(p.Min, p.Max) > kv.MaxShards || p.Max != 0 && p.Min > p.Max:
		return fmt.Errorf("%w: shards %d..%d: give a minimum and a maximum from 1 to %d, such as 1..16", kv.ErrBadOption, cmp.Or(p.Min, 1), p.Max, kv.MaxShards)
	case len(p.Separator) > 1 || !utf8.ValidString(p.Separator):
		return fmt.Errorf("%w: key group separator %.40q: use one ASCII character, such as /", kv.ErrBadOption, p.Separator)
	case min(p.Keys, p.Bytes, p.Load) < kv.NoShardLimit:
		return fmt.Errorf("%w: the limit of a shard's keys, bytes or load is a positive number, or none (%d)", kv.ErrBadOption, kv.NoShardLimit)
	}
	return nil
}

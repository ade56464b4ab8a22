package gateway

// A right on a key prefix is not a right on the table, so View.check ignores it. It counts only where
// this file, view_conflicts.go or view_push.go asks for it, and in the feed of a device. A new verb is
// therefore closed to such a user until somebody has decided otherwise.

import (
	"context"
	"errors"
	"fmt"
	"iter"

	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/internal/users/spaces"
	"github.com/kvnode/kvnode/kv"
)

// Keys returns the keys on which the user now has the role, in a table with the given options. In a feed,
// rights on prefixes count only for plain eventual tables.
func (v View) Keys(role access.Role, table string, o kv.TableOptions) access.Keys {
	keys := v.user.Keys(role, table)
	if role == access.Read && keys.IsEmpty() {
		keys.Prefixes = v.emptyPrefixes(table)
	}
	if keys.All || kinds.IsPlain(o) {
		return keys
	}
	return access.Keys{}
}

// emptyPrefixes returns a prefix without keys, if the user could have keys in a table as a member of a space or as the
// holder of a record. Otherwise it returns none.
func (v View) emptyPrefixes(table string) []string {
	if v.ownSpaces().Covers(table) {
		return []string{spaces.EmptyPrefix}
	}
	if held := v.user.HeldPrefixes(table); len(held) > 0 {
		return []string{held[0].Prefix + noRecord}
	}
	return nil
}

// hasPrefixes reports whether the user has prefixes in a table, or could get some without a new token.
func (v View) hasPrefixes(keys access.Keys, table string) bool {
	return len(keys.Prefixes) > 0 || !keys.All && len(v.emptyPrefixes(table)) > 0
}

// checkKeys authorizes a verb that takes prefixes, on the keys that it names. With no keys, any prefix will do.
func (v View) checkKeys(ctx context.Context, verb Verb, table string, keys ...string) error {
	if v.check(verb, table) == nil {
		return nil
	}
	return v.checkPart(ctx, verb, table, verb.RightForKeys(table, keys...))
}

// checkPart authorizes a verb for a user who lacks its right on the table, by a right on a part of it.
func (v View) checkPart(ctx context.Context, verb Verb, table string, right access.Right) error {
	if err := v.user.Authorize(ctx, right); err != nil {
		return err
	}
	if takes, err := v.gateway.takesPrefixes(ctx, table); err != nil || takes {
		return err
	}
	refusal := v.check(verb, table)
	if errors.Is(refusal, access.ErrForbidden) {
		return fmt.Errorf("%w; a right on a key prefix counts only in plain eventual tables and content tables", refusal)
	}
	return refusal
}

// checkPut is checkKeys for a put. It lists the keys only for a user who lacks the right on the table.
func (v View) checkPut(ctx context.Context, table string, kvs []kv.KV) error {
	if v.check(Put, table) == nil {
		return nil
	}
	keys := make([]string, len(kvs))
	for i := range kvs {
		keys[i] = kvs[i].Key
	}
	return v.checkPart(ctx, Put, table, v.RightToPut(table, keys...))
}

// checkQuery authorizes a verb that reads the keys of a query. It must not reach beyond one of the user's prefixes.
func (v View) checkQuery(ctx context.Context, verb Verb, table string, q kv.Query) error {
	if err := v.checkPattern(verb, q.Pattern); err != nil {
		return err
	}
	right := verb.RightForQuery(table, q)
	if v.check(verb, table) == nil {
		return v.user.Check(right)
	}
	return v.checkPart(ctx, verb, table, right)
}

// RightForQuery returns the right to read or watch the keys of a query. A lookup by a content hash can find any key, so it
// needs the whole table, and is closed to end users. One in an index skips the rows of other prefixes, at the user's expense.
func (v Verb) RightForQuery(table string, q kv.Query) access.Right {
	if q.Content != "" {
		return access.On(access.Read, table)
	}
	return v.admit(access.OnPrefix(access.Read, table, prefixOf(q)))
}

// prefixOf returns the longest prefix that all keys of a query must have.
func prefixOf(q kv.Query) string {
	var ofGlob string
	if m, err := backend.Compile(kv.Pattern{Key: q.Key}); err == nil {
		ofGlob = m.Prefix()
	}
	longest := q.Prefix
	for _, prefix := range []string{ofGlob, prefixOfRange(q.From, q.To)} {
		if len(prefix) > len(longest) {
			longest = prefix
		}
	}
	return longest
}

func prefixOfRange(from, to string) string {
	n := 0
	for n < len(from) && n < len(to) && from[n] == to[n] {
		n++
	}
	// The upper bound is exclusive, so the range from "u1/" to "u10" has only keys with the prefix "u1/".
	if n < len(from) && len(to) == n+1 && to[n] > from[n] && to[n]-from[n] == 1 {
		n++
	}
	return from[:n]
}

// ScanReadable is Scan for a query that may reach beyond the user's prefixes. It yields the keys within them, and
// ignores q.Prefix. For a user with prefixes, q must select keys in ascending order and without a limit.
func (v View) ScanReadable(ctx context.Context, table string, q kv.Query) iter.Seq2[kv.Entry, error] {
	return func(yield func(kv.Entry, error) bool) {
		if err := v.confirmIfEmpty(ctx, table); err != nil {
			yield(kv.Entry{}, err)
			return
		}
		for _, q.Prefix = range v.prefixesToScan(table) {
			for e, err := range v.Scan(ctx, table, q) {
				if !yield(e, err) || err != nil {
					return
				}
			}
		}
	}
}

func (v View) prefixesToScan(table string) []string {
	keys := v.user.Keys(access.Read, table)
	if v.hasPrefixes(keys, table) {
		return keys.Prefixes
	}
	return []string{""} // Scan checks the right on the table
}

// takesPrefixes reports whether rights on prefixes count in a table.
func (g *Gateway) takesPrefixes(ctx context.Context, table string) (bool, error) {
	if g.IsContentTable(table) {
		return true, nil
	}
	return g.store.IsPlainTable(withoutCallOptions(ctx), table)
}

// describe returns what the user may know of a table. Whoever may read only a part of it gets no figures, since
// they are about the keys of others. An end user gets no more than that, whatever the right.
func (v View) describe(t kv.TableInfo) kv.TableInfo {
	if !v.hides(t.Name) {
		return t
	}
	shown := kv.TableInfo{Name: t.Name, Epoch: t.Epoch, Options: t.Options}
	if t.Active != nil {
		shown.Active = new(*t.Active)
		shown.Active.Reason = "" // it may name the key on which the handler has trapped
	}
	return shown
}

// mayDescribe reports whether the user may read any key of a table.
func (v View) mayDescribe(t kv.TableInfo) bool {
	keys := v.user.Keys(access.Read, t.Name)
	return keys.All || v.hasPrefixes(keys, t.Name) && hasPrefixRights(t.Options)
}

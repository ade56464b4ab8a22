package sim

// The checks of function calls (functions.go).
//
// The final value of a key lists the calls that wrote it, in order, as in the list-append test of
// Elle (K. Kingsbury and P. Alvaro, 2020). Together with the versions that the calls report, that
// shows whether:
//
//   - A call took effect on all of its keys or on none, at most once, and only if it was told so or
//     its outcome is unknown.
//   - Every answer, even a refusal or a trap, rests on values that were committed, and that were
//     current at the call's version.
//   - Each write has its own version, and versions follow real time.

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/kvnode/kvnode/kv"
)

// answerKind says what a call did. It completes the name of a counter.
type answerKind string

const (
	appended     answerKind = "wrote"
	replied      answerKind = "only replied"
	refused      answerKind = "refused"
	trapped      answerKind = "trapped"
	foundNothing answerKind = "found a key absent"
)

// answer is what a client was told.
type answer struct {
	kind answerKind
	// caller is the ID of the call that the function ran for. The field saw holds the values that
	// the function found.
	caller  int
	saw     []string
	module  string
	version uint64
}

func (a *answer) equals(b *answer) bool {
	return a.kind == b.kind && a.caller == b.caller && slices.Equal(a.saw, b.saw) && a.module == b.module && a.version == b.version
}

// listCall is one call, with all its retries.
type listCall struct {
	id                     int
	keys                   []string
	isIdempotent, ifExists bool
	// began is when it was first sent, and ended when it was first answered, or 0.
	began, ended int64
	// isUnknown says that an attempt had an unknown outcome.
	isUnknown bool
	answer
}

func (c *listCall) mayHaveWritten() bool { return c.kind == appended || c.ended == 0 && c.isUnknown }

func appendID(list string, id int) string { return list + strconv.Itoa(id) + "," }

// callLog holds the calls of a history. A call's ID is its index.
type callLog struct {
	calls []*listCall
	// values holds the final value of each key, and writers the calls that it lists.
	values  map[string]string
	writers map[string][]*listCall
}

func (l *callLog) begin(keys []string, now int64) *listCall {
	c := &listCall{id: len(l.calls), keys: keys, began: now}
	l.calls = append(l.calls, c)
	return c
}

func (l *callLog) keys() (all []string) {
	for _, c := range l.calls {
		all = append(all, c.keys...)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// check compares the answers with the final entries of all keys.
func (l *callLog) check(final []kv.Entry) error {
	l.values, l.writers = map[string]string{}, map[string][]*listCall{}
	for _, e := range final {
		if err := l.addFinal(e); err != nil {
			return fmt.Errorf("key %s has the final value %q: %w", e.Key, e.Value, err)
		}
	}
	for _, c := range l.calls {
		for _, check := range []func(*listCall) error{l.checkEffect, l.checkInput, l.checkOrder} {
			if err := check(c); err != nil {
				return fmt.Errorf("call %d on %v, with the answer %+v: %w", c.id, c.keys, c.answer, err)
			}
		}
	}
	return nil
}

func (l *callLog) addFinal(e kv.Entry) error {
	var writers []*listCall
	for field := range strings.FieldsFuncSeq(string(e.Value), func(r rune) bool { return r == ',' }) {
		switch id, err := strconv.Atoi(field); {
		case err != nil || id < 0 || id >= len(l.calls) || !slices.Contains(l.calls[id].keys, e.Key):
			return fmt.Errorf("no call has written %q", field)
		case slices.Contains(writers, l.calls[id]):
			return fmt.Errorf("call %d was applied twice", id)
		case !l.calls[id].mayHaveWritten():
			return fmt.Errorf("call %d was told that it had no effect", id)
		default:
			writers = append(writers, l.calls[id])
		}
	}
	l.values[e.Key], l.writers[e.Key] = string(e.Value), writers
	if n := len(writers); n > 0 && writers[n-1].ended != 0 && e.Context != strconv.FormatUint(writers[n-1].version, 10) {
		return fmt.Errorf("its version is %s, and its writer was told %d", e.Context, writers[n-1].version)
	}
	return nil
}

// checkEffect verifies that a call wrote all of its keys or none, and all if it was told so.
func (l *callLog) checkEffect(c *listCall) error {
	isApplied := c.kind == appended || slices.Contains(l.writers[c.keys[0]], c)
	for _, key := range c.keys {
		if slices.Contains(l.writers[key], c) != isApplied {
			return fmt.Errorf("it is lost or partly applied: %s is %q", key, l.values[key])
		}
	}
	return nil
}

// checkInput verifies that a function saw the values that its keys had at the call's version.
func (l *callLog) checkInput(c *listCall) error {
	switch {
	case c.ended == 0:
		return nil
	case c.kind == foundNothing:
		return l.checkAbsence(c)
	case c.caller != c.id || len(c.saw) != len(c.keys):
		return fmt.Errorf("that is the answer to call %d", c.caller)
	case c.ifExists && slices.Contains(c.saw, ""):
		return fmt.Errorf("it ran although %s was absent", c.keys[slices.Index(c.saw, "")])
	}
	for i, key := range c.keys {
		list := c.saw[i]
		if c.kind == appended {
			list = appendID(list, c.id)
		}
		if !strings.HasPrefix(l.values[key], list) {
			return fmt.Errorf("it rests on a value that was never committed, or was overwritten: %s is %q", key, l.values[key])
		}
		if err := checkVersions(c, l.writers[key], strings.Count(list, ",")); err != nil {
			return fmt.Errorf("key %s: %w", key, err)
		}
	}
	return nil
}

// checkVersions verifies that exactly the first n writers of a key are at or below a call's version.
func checkVersions(c *listCall, writers []*listCall, n int) error {
	for i, other := range writers {
		if other.ended != 0 && (other.version <= c.version) != (i < n) {
			return fmt.Errorf("it comes after %d writes, and write %d has version %d", n, i+1, other.version)
		}
	}
	return nil
}

// checkAbsence verifies that some key was not known to exist when the call began.
func (l *callLog) checkAbsence(c *listCall) error {
	isEarlier := func(other *listCall) bool { return other.ended != 0 && other.ended < c.began }
	if !slices.ContainsFunc(c.keys, func(key string) bool { return !slices.ContainsFunc(l.writers[key], isEarlier) }) {
		return fmt.Errorf("all %d keys had been written before it began", len(c.keys))
	}
	return nil
}

// checkOrder verifies that a call's version is its own if it wrote, and follows real time.
func (l *callLog) checkOrder(c *listCall) error {
	if c.version == 0 { // it was not answered, or found a key absent
		return nil
	}
	for _, other := range l.calls {
		switch {
		case other == c || other.ended == 0:
		case c.kind == appended && other.kind == appended && other.version == c.version:
			return fmt.Errorf("call %d has written with the same version", other.id)
		case other.ended < c.began && other.version > c.version:
			return fmt.Errorf("call %d had been answered with version %d before it began", other.id, other.version)
		}
	}
	return nil
}

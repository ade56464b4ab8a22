// Package caller has what a node knows about a client and its request, beyond the arguments that a program passes.
//
// Who is calling travels in the context, as it applies to all that a request does: the user's name and an end user's
// limits (caller.go). What is asked is a field of the request's options (options.go).
package caller

import (
	"context"
	"errors"
	"reflect"
	"strings"
	"sync/atomic"
	"time"
)

type (
	userKey    struct{}
	limiterKey struct{}
)

// userContext takes one allocation, where context.WithValue would take two for a string.
type userContext struct {
	context.Context //nolint:containedctx // it is a context itself

	user    string
	endUser EndUser // nil for other users
}

func (c *userContext) Value(key any) any {
	if key == (userKey{}) {
		return c
	}
	return c.Context.Value(key)
}

// WithUser names the user on whose behalf a write is made. Without a name it returns ctx.
func WithUser(ctx context.Context, name string) context.Context {
	if name == "" {
		return ctx
	}
	return &userContext{Context: ctx, user: name}
}

// Cache is WithUser without the allocation for clients that make their calls with one context, as those of
// a connection do. The zero Cache is ready, and safe for concurrent use.
type Cache struct {
	slots [256]atomic.Pointer[userContext]
}

// WithUser is like the function of that name.
func (c *Cache) WithUser(ctx context.Context, name string) context.Context {
	if name == "" || reflect.TypeOf(ctx).Kind() != reflect.Pointer { // other contexts may not be comparable
		return WithUser(ctx, name)
	}
	const alignment = 16
	slot := &c.slots[reflect.ValueOf(ctx).Pointer()/alignment%uintptr(len(c.slots))]
	named := slot.Load()
	if named == nil || named.Context != ctx || named.user != name {
		named = &userContext{Context: ctx, user: name}
		slot.Store(named)
	}
	return named
}

// User returns the name that WithUser has set, or "".
func User(ctx context.Context) string {
	if c, ok := ctx.Value(userKey{}).(*userContext); ok {
		return c.user
	}
	return ""
}

// These are the errors of package access with the same names, for packages that know nothing of users.
var (
	ErrForbidden     = errors.New("not allowed")
	ErrQuotaExceeded = errors.New("quota exceeded")
)

// EndUser has the limits on a stranger's writes that only the engine can apply.
type EndUser interface {
	// Refusal returns why the write of a key exceeds the user's limits, or nil. It does not apply to a write that an
	// earlier attempt has applied: the client would take that for lost, and make the edit again.
	Refusal(table, key string) error
	// MaxSiblingBytes limits the values of a key together, if the write leaves siblings. If it is negative, it may leave none.
	MaxSiblingBytes(table, key string) int
	// Charge is told of processor time that the write has taken.
	Charge(time.Duration)
	// TakeTurn must precede costly work. It waits for the user's other such work, and fails if that has used up the
	// user's processor time. Call end once the work has been charged.
	TakeTurn(ctx context.Context) (end func(), err error)
}

// Member is an EndUser who can be described to a plugin's check.
type Member interface {
	// RoleIn returns the user's role in the space or the record of a key, or "".
	RoleIn(table, key string) string
	// Claims returns those of the user's token, as a JSON object.
	Claims() []byte
}

// Holder is an EndUser who may write some records only because they name her; see package holders.
type Holder interface {
	// WritesAsHolder reports whether a key is such a record. CheckHeldEdit must then accept each change of it.
	WritesAsHolder(table, key string) bool
	// CheckHeldEdit refuses a change with ErrForbidden. An absent value is nil.
	CheckHeldEdit(key string, before, after []byte, changesExpiry bool) error
}

// ValueAdmitter is an EndUser whose one write has a value that the engine computes, as for an undo.
type ValueAdmitter interface {
	// AdmitValue refuses a value that exceeds the user's limits.
	AdmitValue(ctx context.Context, size int) error
}

// AdmitValue calls the ValueAdmitter of a call, if it has one.
func AdmitValue(ctx context.Context, size int) error {
	_, endUser := Writer(ctx)
	if limits, ok := endUser.(ValueAdmitter); ok {
		return limits.AdmitValue(ctx, size)
	}
	return nil
}

// MergeLimiter is an EndUser whose limit on values also applies to the results of merges.
type MergeLimiter interface {
	// MaxMergedBytes returns that limit for a key whose value has shown bytes so far.
	MaxMergedBytes(table string, shown int) int
}

// KeyLimiter applies a client's rights and limits to a request whose keys the node finds, as for an undo under a prefix.
type KeyLimiter interface {
	// WriteKey calls write, unless the client may not write the key now.
	WriteKey(ctx context.Context, key string, write func(context.Context) error) error
	// ChargeRead is told of the rows and bytes that have been read.
	ChargeRead(rows, bytes int)
}

// WithKeyLimiter sets the KeyLimiter of a call.
func WithKeyLimiter(ctx context.Context, l KeyLimiter) context.Context {
	return context.WithValue(ctx, limiterKey{}, l)
}

// KeyLimiterOf returns what WithKeyLimiter has set, or a KeyLimiter that allows everything.
func KeyLimiterOf(ctx context.Context) KeyLimiter {
	if l, ok := ctx.Value(limiterKey{}).(KeyLimiter); ok {
		return l
	}
	return unlimited{}
}

type unlimited struct{}

func (unlimited) ChargeRead(int, int) {}

func (unlimited) WriteKey(ctx context.Context, _ string, write func(context.Context) error) error {
	return write(ctx)
}

// IsEndUser recognizes the name ISSUER:SUBJECT. A name in the users file cannot have a colon.
func IsEndUser(name string) bool { return strings.Contains(name, ":") }

// WithEndUser is WithUser for an end user.
func WithEndUser(ctx context.Context, name string, limits EndUser) context.Context {
	return &userContext{Context: ctx, user: name, endUser: limits}
}

// Writer returns what WithUser or WithEndUser has set. endUser is nil unless it was the latter.
func Writer(ctx context.Context) (name string, endUser EndUser) {
	if c, ok := ctx.Value(userKey{}).(*userContext); ok {
		return c.user, c.endUser
	}
	return "", nil
}

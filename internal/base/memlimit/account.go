package memlimit

import (
	"context"
	"sync/atomic"
)

// Account keeps memory reserved after a call has returned. A server passes one in the context of a
// request, and releases it once the response is written. A store that reserves memory for a result
// hands the reservation over with [Limit.ReleaseAfterResponse].
//
// The zero value is ready to use, also after Release. It is safe for concurrent use.
type Account struct {
	limit atomic.Pointer[Limit]
	bytes atomic.Int64
}

// AccountKey is the key of a context's *Account. It is exported for servers that have their own
// type of context.
type AccountKey struct{}

// WithAccount returns a context whose calls leave the memory of their results in the account.
func WithAccount(ctx context.Context, a *Account) context.Context {
	return context.WithValue(ctx, AccountKey{}, a)
}

// Bytes returns the memory in the account.
func (a *Account) Bytes() int64 { return a.bytes.Load() }

// Release returns all memory in the account. No call that was given the account may be running.
func (a *Account) Release() {
	if a.bytes.Load() != 0 {
		a.limit.Load().Release(a.bytes.Swap(0))
	}
}

// ReleaseAfterResponse passes reserved memory to the context's account, or releases it if there is
// none.
func (l *Limit) ReleaseAfterResponse(ctx context.Context, bytes int64) {
	if l == nil || bytes == 0 {
		return
	}
	a, ok := ctx.Value(AccountKey{}).(*Account)
	if !ok {
		l.Release(bytes)
		return
	}
	a.limit.Store(l)
	a.bytes.Add(bytes)
}

package jwtclaims

import (
	"context"
	"sync"
)

// Author is the user of the first token with which an edit was sent. It is safe for concurrent use.
type Author struct {
	once  sync.Once
	token string
}

type authorKey struct{}

// WithAuthor returns a context for all attempts at one edit.
func WithAuthor(ctx context.Context, a *Author) context.Context {
	return context.WithValue(ctx, authorKey{}, a)
}

// MaySend reports whether a token belongs to the context's author, if it has one. The first token sets that author.
func MaySend(ctx context.Context, token string) bool {
	a, ok := ctx.Value(authorKey{}).(*Author)
	if !ok {
		return true
	}
	a.once.Do(func() { a.token = token })
	return IsSamePerson(a.token, token)
}

// IsSamePerson reports whether two tokens have the same issuer and subject, or neither is a JWT. It ignores the
// audiences, which can change when a token is renewed.
func IsSamePerson(a, b string) bool { return a == b || personOf(a) == personOf(b) }

func personOf(token string) [2]string {
	if names := namesOf(token); names != nil {
		return [2]string(names)
	}
	return [2]string{}
}

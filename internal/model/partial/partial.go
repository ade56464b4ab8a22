// Package partial narrows the causal context of an unresolved key of a three-way table.
//
// A read of such a key shows only its newest sibling as the value. A client that gets nothing but
// that value must not replace the other siblings with its next write, so it is given a partial
// context, which names the one version. The two forms of a context differ only in one byte that is
// not authenticated. A server can therefore narrow a context without the cluster's secret, as a
// read replica has to. A client that changes the byte gains nothing that a read would not give it.
package partial

import (
	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/kv"
)

// The first byte of a token that lists the versions that were read.
const (
	// FullToken covers everything that the read has seen.
	FullToken = 4
	// Token covers only the first version in the list.
	Token = 5
)

// Context returns the context for a reader who is given the entry's value without its siblings.
func Context(e kv.Entry) string {
	if e.State != kv.Failed && e.State != kv.Quarantined && e.State != kv.Disabled && e.State != kv.Unavailable {
		return e.Context
	}
	return Narrow(e.Context)
}

// Narrow returns the partial form of a context, or the context itself if it has none.
func Narrow(context string) string {
	tag, token, err := backend.SplitContext(context)
	if err != nil || len(token) == 0 || token[0] != FullToken {
		return context
	}
	token[0] = Token
	return backend.JoinContext(tag, token)
}

// Is reports whether a context is partial.
func Is(context string) bool {
	_, token, err := backend.SplitContext(context)
	return err == nil && len(token) > 0 && token[0] == Token
}

// ListsVersions reports whether a context has a partial form. Only a three-way table issues such contexts.
func ListsVersions(context string) bool {
	_, token, err := backend.SplitContext(context)
	return err == nil && len(token) > 0 && token[0] == FullToken
}

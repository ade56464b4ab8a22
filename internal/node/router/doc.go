// Package router decides which kind of table serves a name, and implements the operations that span
// all kinds: listing, creating, backing up and restoring tables.
//
// All kinds share one namespace. Eventual tables, the default, live in the engine, which eventualkind
// adapts. Strong and content tables implement [Kind], in strongkind and contentkind. The other rows of
// package kinds are varieties that these three serve.
//
// Every kind's [Backend] has the common verbs. Further verbs are in interfaces of their own, and
// [BackendFor] answers for a backend that lacks one with the refusal from package kinds.
//
// # Which kind owns a name
//
// Normally at most one kind has a name, because [Router.CreateTable] and [Router.Restore] refuse a
// name that another kind owns. During a network split, however, the two sides can give one name to
// different kinds. So there is one rule, implemented by [Router.Route]:
//
//  1. The first kind, in order of precedence, that is certain to have the table owns it.
//  2. Otherwise the call goes to the first kind that cannot rule the table out, whose backend gives
//     the authoritative answer. A kind must not make such a claim on a name that the engine has.
//  3. Otherwise it goes to the engine, which serves the table or answers ErrNoTable.
//
// The winning kind is responsible for renaming the eventual table that lost its name.
//
// No kind waits for another unless both have the name: eventual tables stay writable without a
// majority, and strong tables serve while the engine is still catching up.
//
// # The hot path
//
// For Get, Value, Put and Set, [Router.Route] returns the engine as a concrete type. Arguments of a call
// through an interface escape to the heap, which would add allocations to the most frequent calls.
//
// kind.go has the interfaces of kinds, backend.go those of verbs, and router.go the rule above. tables.go
// and backup.go have the operations that span kinds, and eventual.go the engine's part in them.
// functions.go checks and routes function calls, and redis.go the commands of Redis clients.
package router

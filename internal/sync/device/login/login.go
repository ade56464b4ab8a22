// Package login decides whose data a device uses. It has no I/O.
//
// A device delivers its pending writes under its own login, and its copy has what that login may read. Someone
// may restart or reload it with another user's login. So it keeps a queue for each user, and a [Table] that
// says which is whose. The queues of the other users are hidden: neither shown nor delivered.
//
// A password or a certificate comes with its user's name. An access token does not prove one, and a new token
// may be a rotated one of the same user. So the device has to ask a node. Until it has the answer:
//
//   - It neither fetches nor delivers anything.
//   - If the token ends with a name (see access.NewTokenFor), it uses that user's data. A rotation thus needs
//     no network.
//   - Otherwise it uses nobody's data.
//
// The tokens that an identity provider gives to one user count as one token. Until a function has given its first
// token, as without a network, the device uses the data of its last user, and likewise delivers nothing.
//
// A directory of version 0.1.0, or of a device that has never had a login, belongs to its first login.
package login

import (
	"cmp"
	"slices"

	"github.com/kvnode/kvnode/internal/users/access"
)

const (
	// maxTokens is how many of a user's tokens are remembered.
	maxTokens = 4
	// maxEntries is the size of a table beyond which users without pending writes are forgotten.
	maxEntries = 16
)

// Login is what a device knows about its credentials. It is zero if there are none.
type Login struct {
	// User may be empty for a token.
	User string
	// TokenHash is empty unless the login is a token.
	TokenHash string
	// IsConfirmed is set once a node has accepted the token. User is then empty only if the cluster has no users.
	IsConfirmed bool
	// AwaitsToken is set, alone, if the token comes from a function that has not given one yet.
	AwaitsToken bool
}

func (l Login) isCertain() bool { return l.TokenHash == "" && !l.AwaitsToken || l.IsConfirmed }

// Entry is what a device has for one user.
type Entry struct {
	// ID marks the copy as this user's. Queue names the queue, and differs from it after a release.
	ID    uint64 `json:"id"`
	Queue uint64 `json:"queue"`
	// User is empty until a login has had a name.
	User string `json:"user,omitempty"`
	// Tokens has the hashes of the user's latest tokens.
	Tokens []string `json:"tokens,omitempty"`
}

// Name returns what administrators call the entry's user.
func (e Entry) Name() string {
	if e.User == "" && len(e.Tokens) > 0 {
		return "token:" + access.TokenID(e.Tokens[0])
	}
	return cmp.Or(e.User, "-")
}

func (e Entry) hasNoOwner() bool { return e.User == "" && len(e.Tokens) == 0 }

// Table lists the users of a device. Its methods return changed copies.
type Table struct {
	// Entries ends with the one that was used last.
	Entries []Entry `json:"entries"`
	// Next is higher than all IDs and queues that have been used.
	Next uint64 `json:"next"`
}

// Initial returns the table of a directory that has not stored one.
func Initial() Table { return Table{Entries: []Entry{{}}, Next: 1} }

// Select returns the entry that a login uses, or nil if a node must first name its user.
func (t Table) Select(l Login) (Table, *Entry) {
	var e Entry
	switch i := t.find(l); {
	case i >= 0:
		e = t.Entries[i]
	case l.isCertain():
		e = Entry{ID: t.Next, Queue: t.Next}
		t.Next++
	default:
		return t, nil
	}
	// Anybody can end a token with another user's name. An entry that has an owner takes it only once it is confirmed.
	if e.hasNoOwner() || l.isCertain() {
		e.User = cmp.Or(l.User, e.User)
		if l.TokenHash != "" && !slices.Contains(e.Tokens, l.TokenHash) {
			e.Tokens = slices.Concat(e.Tokens[max(len(e.Tokens)+1-maxTokens, 0):], []string{l.TokenHash})
		}
	}
	t = t.Without(e)
	t.Entries = append(t.Entries, e)
	return t, &e
}

// find returns the index of a login's entry, or -1.
func (t Table) find(l Login) int {
	if l.AwaitsToken {
		return len(t.Entries) - 1
	}
	clusterHasNoUsers := l.IsConfirmed && l.User == ""
	for _, matches := range []func(Entry) bool{
		func(e Entry) bool { return slices.Contains(e.Tokens, l.TokenHash) },
		func(e Entry) bool { return e.User == l.User && (l.User != "" || clusterHasNoUsers) },
		// The first login takes the queue that has no owner. If the device runs without a login later, it gets another
		// such queue, which the next user does not take.
		func(e Entry) bool { return e.hasNoOwner() && (len(t.Entries) == 1 || l == Login{}) },
	} {
		for i, e := range slices.Backward(t.Entries) {
			if matches(e) {
				return i
			}
		}
	}
	return -1
}

// Without removes an entry.
func (t Table) Without(e Entry) Table {
	t.Entries = slices.DeleteFunc(slices.Clone(t.Entries), func(other Entry) bool { return other.ID == e.ID })
	return t
}

// Pruned removes the least recently used of the entries that have no writes, if there are too many.
func (t Table) Pruned(hasWrites func(Entry) bool) Table {
	for _, e := range t.Entries[:max(len(t.Entries)-1, 0)] {
		if len(t.Entries) > maxEntries && !hasWrites(e) {
			t = t.Without(e)
		}
	}
	return t
}

// Exchanged gives each of two entries the other's queue.
func (t Table) Exchanged(a, b Entry) Table {
	t.Entries = slices.Clone(t.Entries)
	for i, e := range t.Entries {
		switch e.ID {
		case a.ID:
			t.Entries[i].Queue = b.Queue
		case b.ID:
			t.Entries[i].Queue = a.Queue
		}
	}
	return t
}

// Question says whether a device has to ask a node who its user is.
type Question uint8

// The kinds of Question.
const (
	// Answered means that it need not.
	Answered Question = iota
	// Optional means that the data is this token's, but that the next token could not be recognized without the name.
	Optional
	// Required means that the device must neither fetch nor deliver anything before it has the answer.
	Required
)

// QuestionOf returns the question for a login and the entry that it has selected, which may be nil.
func QuestionOf(l Login, e *Entry) Question {
	switch {
	case l.isCertain():
		return Answered
	case e == nil || !slices.Contains(e.Tokens, l.TokenHash):
		return Required
	case e.User == "":
		return Optional
	}
	return Answered
}

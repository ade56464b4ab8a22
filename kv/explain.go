package kv

import "context"

// Explainer is a Store that tells how a key stands in the whole cluster.
type Explainer interface {
	// Explain asks the connected members what they have of a key, for a second at most. An absent key
	// is no error.
	Explain(ctx context.Context, table, key string) (Explanation, error)
}

// Explanation is how a key stands.
type Explanation struct {
	// Entry is what readers see at the node that was asked.
	Entry Entry
	// Options are the table's, and Handler is the one in force; nil when the policy decides.
	Options TableOptions
	Handler *Handler
	// Members are the known nodes by name; of a local table, the one that was asked.
	Members []MemberVersions
}

// MemberVersions is what one member has of a key. Versions are named by their Dot.
type MemberVersions struct {
	Name string `json:"name"`
	// Incarnation is what the dots begin with that the member writes now.
	Incarnation string `json:"incarnation"`
	Self        bool   `json:"self"`
	Connected   bool   `json:"connected"`
	// Answered says that the member has told what it has. Otherwise Has is what it has confirmed
	// earlier, and Lacks what it has not.
	Answered bool     `json:"answered"`
	Has      []string `json:"has"`
	// Lacks are the versions that stand at other members, and that nobody has replaced.
	Lacks []string `json:"lacks"`
	// Outdated are those of Has that another member has replaced or deleted.
	Outdated []string `json:"outdated"`
}

// Package writecheck has the input and the result of a plugin's check_write. The engine decides what to check and
// package plugins runs the check, and neither may import the other.
package writecheck

// User is who makes a write.
type User struct {
	// Name is empty in a cluster without users. Role is the user's role in the key's space, or empty.
	Name, Role string
	// Claims is a JSON object with the claims that the user's issuer passes on, or empty.
	Claims    []byte
	IsEndUser bool
}

// Write is one change of a key.
type Write struct {
	Key []byte
	// Before and After are nil if the key is absent. An empty value is not nil.
	Before, After []byte
	// Expires is the expiry time of After, or 0. Now is the node's time. Both are in Unix milliseconds.
	Expires, Now uint64
	User         User
	// Config is the table's handler configuration, or empty.
	Config []byte
}

// Result is the answer of a check.
type Result struct {
	// Refusal says why the write is refused. It is empty only if the write is accepted.
	Refusal string
	// Fuel is how much the call used.
	Fuel uint64
}

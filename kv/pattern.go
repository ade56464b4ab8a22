package kv

// Pattern selects entries. Key is a glob, all keys when empty ('*', '?', '[a-z]', '\' quotes).
// Value, when not empty, is a glob too, or a partial JSON value when it begins with '{' or '[': the
// string "_" in it matches anything. In a glob that is not UTF-8 each byte is a character.
type Pattern struct {
	Key   string
	Value string
	// Deleted lets Match also yield the conflicts of which the handler, or the policy, decided that
	// the key goes: an export without them would lose their versions.
	Deleted bool
	// JSONKey, when not empty, selects the keys that are JSON and match it as a partial JSON value.
	JSONKey string
}

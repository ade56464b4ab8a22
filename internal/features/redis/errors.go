package redis

import "strings"

// Error is the text of an error reply, or empty if there is no error.
type Error string

// Errors that several commands have. Clients compare their texts with those of Redis.
const (
	ErrSyntax    Error = "ERR syntax error"
	ErrInteger   Error = "ERR value is not an integer or out of range"
	ErrCursor    Error = "ERR invalid cursor"
	errWrongType Error = "WRONGTYPE Operation against a key holding the wrong kind of value"
	errOverflow  Error = "ERR increment or decrement would overflow"
	errUndecided Error = "CONFLICT the table's handler has no verdict on this key: overwrite it with SET or DEL, or see 'kvnode conflict ls'"
)

// ErrArity returns the error for the wrong number of arguments.
func ErrArity(command string) Error {
	return Error("ERR wrong number of arguments for '" + strings.ToLower(command) + "' command")
}

func errExpiry(command []byte) Error {
	return Error("ERR invalid expire time in '" + strings.ToLower(string(command)) + "' command")
}

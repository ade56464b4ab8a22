// Package rediscompat tests that a node answers as Redis 7.0 does, in RESP2 and RESP3, on an eventual
// and a strong table.
//
// The files in testdata have edge cases with their replies, and need only a node. If redis-server is
// installed, they are checked against it too, and both servers get the same random commands.
//
// Each paragraph of a file begins with new connections and an empty database. Its lines are:
//
//	# a comment
//	GET "a key" => "value"    an inline command and its reply, in which ... matches any text
//	other: DEL k => 1         the same on a second connection
//	=> push["message" ...]    a further reply
//
// Replies are those of RESP3, from which those of RESP2 are derived. Two files are special: resp2.txt
// runs only in RESP2, and differences.txt only against a node.
//
// To add a case, write its command alone. This fills in the reply of Redis:
//
//	go test ./internal/dev/test/systemtest/rediscompat -run TestCasesAreThoseOfRedis -rewrite
package rediscompat

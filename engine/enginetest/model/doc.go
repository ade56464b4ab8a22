// Package model checks package replica against an oracle. It runs thousands of small random
// clusters of real replicas on a network that loses, duplicates and reorders messages, with nodes
// that lose their memory. The oracle (package ghost) records, for every write, which other writes
// its client had seen. After every step, each node must hold exactly the writes that it knows of
// and that no other write known to it supersedes.
//
// The package consists only of tests. To replay one history:
//
//	go test ./engine/enginetest/model -run TestHistories -seed 1234
//
// Use -histories 100000 to run more than the default.
package model

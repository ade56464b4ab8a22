// Package shard is one replica of one shard of consistent tables: a member of a Raft group, and the
// state machine that its log drives. It starts no goroutine, looks at no clock and waits for no write.
// Time, randomness and the store are handed in, so one seed gives one history.
//
// The state machine (state.go) certifies each transaction when it is applied (certify.go), honours
// marks (marks.go), applies no request twice (sessions.go), and keeps a log of changes (changelog.go).
// Keys expire (expiry.go) by a time that is part of the log (time.go).
// Readers get a [View]. A [Replica] feeds it from Raft's log (log.go), elects (election.go), proposes
// (leading.go), changes members (members.go), compares hashes (audit.go), raises the group's release
// (release.go), and sends and takes snapshots. Where all this lies on disc is in layout.go.
//
// Raft is described in D. Ongaro, "Consensus: Bridging Theory and Practice", 2014. This is the only
// package that knows the library that implements it.
package shard

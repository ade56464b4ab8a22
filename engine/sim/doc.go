// Package sim is a deterministic simulation of clusters with eventual tables, in the style of
// FoundationDB's. It is what `kvnode torture` runs by default.
//
// The nodes run the real code of package engine; only its goroutines are replaced, by
// engine.Driver. A whole cluster runs in one goroutine under virtual time (world.go). A seed
// determines one history: the clients' calls (client.go), and the faults, such as delayed, lost and
// duplicated frames, network splits, crashes, pauses, clock skew and full disks (profile.go,
// fault*.go).
//
// # The oracle
//
// Package ghost records the true causal history of each key, called its story: for every write,
// which other writes its client had seen. After every step, a node must hold exactly the writes
// that it knows of and that no other write known to it supersedes (oracle*.go). When the clients
// stop and the network heals, the nodes must quiesce, be equal, and have every acknowledged write
// of which some holder kept its memory (quiesce.go).
//
// Actor retirement makes the oracle more lenient in a few cases, for which it uses these terms:
//
//   - A write is lost if its actor was finalized without it. A node that still has it must reissue
//     it.
//   - A write is over if its actor has been retired. It has been superseded, and no clock refers to
//     it.
//   - A node lags if it may have missed a retirement. Until it is repaired, it may show writes that
//     are over (revived), or drop writes before it learns what replaced them (purged).
//
// # Running it
//
// [Run] plays one history. The package's tests play many, and this replays one with a full trace:
//
//	go test ./engine/sim -run TestHistories -sim.seed 1234 -v
//
// The files in testdata are readable scenarios; TestScenarios describes their commands.
package sim

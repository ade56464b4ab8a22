// Package sim is a deterministic simulation of clusters with eventual tables, in the style of
// FoundationDB's. It is what `kvnode torture` runs by default.
//
// The nodes run the real code of package engine; only its goroutines are replaced, by
// engine.Driver. A whole cluster runs in one goroutine under virtual time (world.go). One run of
// the simulation is called a history. Its seed determines the clients' calls (client*.go) and the
// faults, such as delayed, lost and duplicated frames, network splits, crashes, pauses, clock skew
// and full disks (profile.go, fault*.go).
//
// # The oracle
//
// The oracle knows what really happened, and checks the nodes against that. For each key it keeps a
// story (package ghost): all writes to the key and, for each, the earlier writes that its client
// had seen and that it therefore replaces.
//
// A node knows a write once it has received that write or one that replaces it. It holds, or shows,
// the writes that it stores as the key's current versions. After every step, a node must hold
// exactly those known writes that no other known write replaces (oracle*.go).
//
// At the end the clients stop, the network heals, and all nodes must converge (quiesce.go). The
// nodes that had a write when it was acknowledged are its holders. The write must survive unless
// all of its holders have since lost their data.
//
// # Retired actors
//
// The cluster removes a dead actor from its clocks in two phases (engine/retire.go). It finalizes
// the actor by agreeing on which of its writes exist, and retires it once all of those have been
// replaced. A member that has been forgotten (removed from the membership) takes no part, but may
// return with old data. Most of the oracle's special cases follow from this, and use these terms:
//
//   - A write is "lost" if its actor was finalized without it. A returning node that still has the
//     write must reissue it, that is, write it again under its own actor.
//   - A write is "over" if its actor has been retired. No clock mentions it any more.
//   - A node "lags" if it may have missed a retirement and has not been repaired since.
//   - A version is "revived" if a lagging node still shows it although it is over.
//   - A write is "purged" if a node has dropped it before learning what replaced it.
//
// # Histories of edits
//
// A second kind of history has the same faults, but other clients and its own oracle (edit_*.go).
// Its clients read, edit and write back the documents of a three-way table, and its oracle checks
// that every edit counts exactly once. Some clients are people, who save long after they have read.
// The real json-merge merges the documents (edit_handler.go). The newer change of a field must win
// (edit_prices.go), and a deleted document that is put back must double nothing (edit_deletes.go).
// Such a table writes versions of its own, which the first oracle could not follow.
//
// # The fault model
//
// Half of the histories of edits have only the settings and faults of the manual's fault model (fault_model.go). The
// oracle then allows no failed key, and none of its exceptions for separate clusters, lost ancestors and forgotten members.
//
// # Histories with devices
//
// A history of edits can also have devices, which queue their writes offline and push them to any node
// (device_history.go has the overview).
//
// # Histories with erasures
//
// One history of edits in seven also erases keys, and one history of any kind in seven begins with erased tables
// (erase.go). The tests in erase_test.go play only those, as many as -sim.erasures says.
//
// # Histories with indexes
//
// Either kind of history can also add and drop indexes, and compare each with a scan (index.go).
//
// # Histories with memory limits
//
// Either kind can also give nodes small limits, which are lifted when the faults stop (fault_memory.go).
// A node must then stay within its reserve, and a write that is refused must leave no trace.
//
// # Histories with sites
//
// Any kind can also spread its nodes over sites (site.go), and add the faults that concern those
// (fault_sites.go). The test TestSitesKeepAllGuarantees plays them, as many as -sim.sites says.
//
// # Histories with partial views or graceful stops
//
// These have only one of those faults, and check more of what updates are told (fault_homes.go).
//
// # Histories with long splits
//
// Either kind can also skip six weeks during a split, and replace nodes under new names (fault_long_split.go).
//
// # Histories with abbreviated contexts
//
// Either kind can also have many restarts, after which contexts and clocks are abbreviated. Every node
// must expand them to the full ones, or not at all (oracle_contexts.go).
//
// # Running it
//
// [Run] plays one history. The package's tests play many, and this replays one with a full trace:
//
//	go test ./engine/sim -run TestHistories -sim.seed 1234 -v
//
// This plays 5,000 histories of edits:
//
//	go test ./engine/sim -run TestEveryEdit -sim.edits 5000 -timeout 0 -v
//
// And this 1,000 with devices, and as many in which they are forgotten:
//
//	go test ./engine/sim -run 'TestDevicesDeliver|TestForgottenDevices' -sim.histories 1000 -timeout 0 -v
//
// This plays 1,000 of edits and 1,000 with devices from any seed, and lists violations and failed keys by cause:
//
//	go test ./engine/sim -run TestSurvey -sim.first 76200000 -sim.survey 1000 -timeout 0 -v
//
// And this 1,000 with indexes:
//
//	go test ./engine/sim -run TestEveryIndex -sim.indexes 1000 -timeout 0 -v
//
// And this 1,000 with memory limits:
//
//	go test ./engine/sim -run TestMemoryLimits -sim.limits 1000 -timeout 0 -v
//
// And this 1,000 with restores:
//
//	go test ./engine/sim -run TestRestoresAreWhole -sim.restores 1000 -timeout 0 -v
//
// And this 1,000 with abbreviated contexts:
//
//	go test ./engine/sim -run TestEveryExpanded -sim.contexts 1000 -timeout 0 -v
//
// The files in testdata are readable scenarios; TestScenarios describes their commands.
package sim

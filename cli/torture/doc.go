// Package torture runs a cluster of real processes, troubles it, and holds what its clients saw
// against what kvnode promises (docs/GUARANTEES.md).
//
// Nodes are child processes; all routes between them lead through proxies of this process, which
// cuts them. Faults are drawn from a seed, in episodes; their timing is real. Clients write unique
// values and remember what they had seen when they wrote. After each episode everything heals, the
// clients pause, and a checkpoint follows: all nodes must hold equal siblings and show equal views
// of every key, and package ledger, which was told all that the clients did, must find nothing
// wrong with them.
//
// Consistent tables (docs/CONSISTENT-TABLES.md) get the same processes and troubles, many of them aimed at
// the leader, and lose discs too. Their clients and checks are those of package workload.
package torture

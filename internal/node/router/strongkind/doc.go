// Package strongkind connects strong tables (package internal/strong/member) to a node. It implements
// router.Kind for them, and carries information between them and the engine, since neither of the two
// imports the other.
//
// # Lazy start
//
// A cluster without strong tables pays nothing for them. A node starts its member, which opens a store
// and two ports of the bus, only when the engine's catalogue has an invitation or when the data
// directory already has such a store. The member keeps running while the node restarts in place; only
// its [Link] to the network is replaced.
//
// # Bootstrap
//
// Creating the first strong table bootstraps the Raft groups. The node writes an invitation to the
// catalogue, which makes every member start, and then needs a promise from every known member and from
// the node behind every --join address. A node that has not promised might have groups already, or
// bootstrap its own, and the cluster would end up with two.
//
// # The table directory
//
// Only a majority of the voters can say which strong tables exist. So that a node without that majority
// can still route calls and refuse a name that is taken, the leader copies the list of names to the
// engine's catalogue, which reaches every member. That table directory can be out of date, so an
// eventual table is renamed for a name clash only after a majority has confirmed the strong table.
//
// kind.go implements router.Kind and backend.go router.Backend. link.go has the lazy start,
// bootstrap.go and directory.go the two protocols above, and voters.go the management of voters.
package strongkind

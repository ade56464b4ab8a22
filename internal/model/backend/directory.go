package backend

// Group identifies the Raft group of the strong tables. Origin is a random number chosen at
// bootstrap, and Generation counts the recoveries since then.
type Group struct{ Origin, Generation uint64 }

// TableDirectory lists the strong tables that a group had at one version of its data.
type TableDirectory struct {
	Group

	Version uint64
	// Voters is the number of voters, or 0 while the group does not claim its tables.
	Voters int
	// Names is sorted.
	Names []string
}

package backend

// Group names a group of voters: a random number from its birth, and how often it was recovered.
type Group struct{ Origin, Generation uint64 }

// TableDirectory says which consistent tables a group had at one version of its data.
type TableDirectory struct {
	Group

	Version uint64
	// Voters is 0 while the group does not count its tables as its own.
	Voters int
	// Names are in order.
	Names []string
}

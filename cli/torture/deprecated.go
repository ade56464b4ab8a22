package torture

// LostDisc is the former name of [LostDisk].
//
// Deprecated: Use LostDisk.
const LostDisc = LostDisk

// FaultsOnDisc is the former name of [FaultsOnDisk].
//
// Deprecated: Use FaultsOnDisk.
func FaultsOnDisc() []Fault { return FaultsOnDisk() }

// FaultsOfConsistent is the former name of [StrongTableFaults].
//
// Deprecated: Use StrongTableFaults.
func FaultsOfConsistent() []Fault { return StrongTableFaults() }

// ParseFaultsOfConsistent is the former name of [ParseStrongTableFaults].
//
// Deprecated: Use ParseStrongTableFaults.
func ParseFaultsOfConsistent(text string) ([]Fault, error) { return ParseStrongTableFaults(text) }

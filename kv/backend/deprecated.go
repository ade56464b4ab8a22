package backend

// Census is the former name of [TableDirectory].
//
// Deprecated: Use TableDirectory.
type Census = TableDirectory

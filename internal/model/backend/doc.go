// Package backend holds what the implementations of kv.Store share and their callers do not need:
// the compilation of patterns and queries, and the encoding of contexts, page cursors and resume
// tokens. Sharing it makes eventual and strong tables interpret them in the same way.
//
// The package holds no state and does no I/O. It is not meant for programs outside this module.
package backend

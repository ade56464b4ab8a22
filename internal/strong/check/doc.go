// Package check verifies histories that clients of strong tables have recorded, in a simulation or
// against real nodes. It checks that single-key operations are linearizable ([IsLinearizable]),
// that transactions are strictly serializable ([Serializable]), and that watchers see each change
// once and in order ([Feed]).
//
// Timestamps are positive numbers that increase with time.
package check

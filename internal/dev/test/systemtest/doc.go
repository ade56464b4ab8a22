// Package systemtest tests whole nodes from the outside: real ports, real data directories and, where
// a test needs them, child processes. It has no code besides its tests.
//
// The helpers that all tests share are in main_test.go. The suite that runs every verb against every
// kind of table is in the subpackage conformance.
package systemtest

// Package kvnode opens a whole node of a distributed, in-memory key-value store in which the user decides what a conflict means: every node accepts
// writes, also during a network split, and concurrent versions of a key are merged by the table's handle_conflict function, a WebAssembly module.
//
// This package is the only place where the parts are introduced to each other: the tables (package engine), the network (bus), the handlers (plugins)
// and the HTTP API (rest).
package kvnode

// Package memorytest runs three real nodes with a small --max-memory, and gives them every kind of
// load that takes memory: singly, together, and during a network split. It checks that no node
// exceeds its limit or keeps burning processor time, that refusals come quickly, that no acknowledged
// write is lost, and that writes are accepted again once there is room.
//
// The tests take minutes and depend on the machine's speed, so they run only with the flag -kvnode,
// which names the binary: see `make memory`. They need Linux, which reports each process's peak
// resident size.
package memorytest

// Package strong keeps consistent tables: keys and transactions on which a majority has agreed.
// Like the packages below it, it serves package kvnode, and its names are not promised to programs.
//
// [Core] takes all decisions of a node, for all its groups, in one step from inputs to effects. A
// [Node] is the goroutines round it, and package sim drives it under a seed instead. A [Client] runs
// transactions at either.
package strong

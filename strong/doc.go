// Package strong keeps consistent tables: keys and transactions on which a majority has agreed.
//
// [Core] takes all decisions of a node, for all its groups, in one step from inputs to effects. A
// [Node] is the goroutines round it, and package sim drives it under a seed instead. A [Client] runs
// transactions at either.
package strong

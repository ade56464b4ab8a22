// Package userlimit keeps account of what each end user takes from one node, so that a stranger cannot take
// it all. It only counts and decides; package gateway asks it, and does the work.
//
// [Users] has the rates and the open requests of each user. Rates are token buckets that can go into debt,
// because the cost of a scan or a push is known only afterwards: a request is admitted while the balance is
// positive, and is then charged in full. Over time a user thus gets no more than the rate.
//
// [Storage] estimates the bytes under each key prefix, for a store that does not count them (see package quota).
// It adds up this node's writes, and has the prefix
// measured once they are a sixteenth of its limit, or before it refuses one. Most prefixes are therefore never
// measured, and each node can let a prefix exceed its limit by that sixteenth.
//
// Both forget whoever has been idle long enough that nothing would be refused, and are bounded in bytes.
package userlimit

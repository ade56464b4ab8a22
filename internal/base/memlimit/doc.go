// Package memlimit keeps a node within one amount of memory. It only counts: every part of the node
// reports what it keeps, and asks before it takes more.
//
// There are three kinds of memory:
//
//   - Data are what users have stored, and what merging them needs. They may take half of the limit.
//     Above that, writes that add data are refused, and only replication may use a reserve.
//   - Caches and queues have fixed budgets, which shrink in proportion below 8 GiB (see
//     [Limit.Scale]). Like data, they report their size with a gauge (see [Limit.Track]).
//   - Work in progress, such as a request's body, a response or a plugin's call, is reserved before
//     it is allocated (see [Limit.Reserve]). It shares whatever the other two leave.
//
// A quarter of the limit is left for garbage, and a fixed amount for the program and the runtime.
// So, apart from a small amount of work that is always admitted so that users can read and delete:
//
//	data + caches + reserved <= limit - limit/4 - programBytes
//
// A nil *Limit is valid, and so is a limit of zero. Both allow everything. The package starts no
// goroutine, and only Reserve and AwaitTurn look at a clock, so simulations can use the rest.
package memlimit

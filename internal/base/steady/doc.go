// Package steady keeps a jump of the system's clock from removing what a node keeps by age.
//
// A jump is a change of the wall clock by [Tolerance] or more that the monotonic clock does not show. The time between two
// processes counts as one too, since a node cannot tell a year of downtime from a clock that is a year ahead. Two rules
// deal with jumps.
//
// A running node ignores a jump until it has lasted for [SettleTime]. Meanwhile [Clock.Now] continues from the earlier
// time, so a short jump leaves no trace in timestamps. Two kinds of jump are followed at once: that at a start, and one
// that takes the previous jump back, as when NTP corrects the clock with which the machine has booted.
//
// What is kept for a period is removed by [Clock.Earliest]: the earliest of all clocks that the node has followed while it
// ran for that period. So an entry goes only if it is too old by the clock that has dated it, whether that clock or the
// present one is wrong, and however long the error lasts. The price is that real downtime delays a removal, by at most
// one period of running.
//
// state.go has the rules, which read no clock and do no I/O. The caller stores the [State] between processes.
package steady

// Package check judges what the clients of consistent tables have seen, in a simulation or at real
// nodes. Moments are positive numbers that grow with time.
package check

// Package heap uses heap profiles to check that the members of a cluster free the memory of deleted
// entries. It is a separate test binary because the profile records every allocation from the
// start.
package heap

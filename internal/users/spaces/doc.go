// Package spaces lets end users share key prefixes with each other.
//
// A space is the prefix space/ID/ in some eventual tables, together with a list of members and their roles (rights.go).
// The members are rows of a strong table that the issuer names (rows.go). Each change is one transaction, which also
// checks the caller's role (txn.go, spaces.go, members.go, invitations.go). A space counts towards the limits of one
// user (accounts.go).
//
// Requests for keys must work without a majority, and must not wait for a disk. So each node has the memberships in
// memory, and keeps them up to date from its replica of that table (mirror.go). The mirror may be behind, which is safe
// because of three rules:
//
//   - It shows a change only after the replica has synced it, so a crash cannot bring back a removed member.
//   - A right that it lacks is refused only after [Service.Confirm]. If that fails, the answer is kv.ErrNotReady.
//   - Each user's memberships have a version, which a device keeps in its resume tokens. A node that has not reached
//     that version leaves the spaces in the device's copy as they are ([Service.Await]).
//
// Deleting a space leaves a row until every node has erased the space's keys (erase.go). A restore can leave keys
// without members (orphans.go), and lose spaces and members that devices still know (recover.go).
//
// Package access turns memberships into rights, and package gateway enforces those and the quotas.
//
// A device before 0.3.0 cannot leave its spaces as they are, so it keeps its whole copy and waits. A node whose users
// file has no spaces in a table refuses a device that has seen newer memberships, until the node reaches a majority
// and all connected nodes have that file. A new device gets the keys that its token grants at once, and its spaces
// when the node has caught up.
package spaces

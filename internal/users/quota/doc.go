// Package quota counts what a node keeps under each key prefix of end users, and says how much it may keep.
//
// The write grants of the issuers say to which prefixes a key belongs ([Rules]). Each table with such grants has a
// [Ledger], to which its replicas report every change under their locks. So the count includes the writes of other
// users and other nodes, and nothing has to be read to know it. It is not stored: a node counts its keys again when it
// starts, and when the grants change.
//
// A prefix has two accounts, each with the user's limit. Stored bytes are what the user can see and delete. Retained
// bytes are what the node keeps of earlier writes, and frees by itself. With only one account, a delete would make
// no room until the next collection.
//
// The limits of all users together may exceed the node. So the largest prefixes stop growing first, and all of them
// stop before the node is full ([Room]).
//
// Package gateway refuses the writes. Replication is never refused for a quota.
package quota

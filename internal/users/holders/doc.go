// Package holders says which end users hold which records.
//
// A record is a JSON object whose key is a held prefix of the users file, one segment and a slash, such as co/acme/17/. Its
// member "holders" names users:
//
//	{"holders": {"app:ben": true, "app:anna": "2027-02-01T00:00:00Z"}}
//
// Ben is a holder, and has the role write on the record's key as a prefix. Anna is a former holder until that time. She may
// deliver the edits that she has made offline, and reads nothing. Package access applies those rights.
//
// Nothing is stored or replicated for this. Each node watches the table ([Registry]), and keeps an index by user in
// memory ([Table]). So a node follows its own value of a record, also while it is behind or cut off.
//
// Invariant: only a user with an ordinary right on a record changes its holders. The engine asks [CheckEdit] about every
// write of a holder, so a former holder cannot extend her time, whatever she says of her base.
package holders

// Package feed defines the protocol by which a read replica follows a core, which is an ordinary
// cluster node. It has the messages and their encoding, and does not depend on HTTP. Package
// publisher is the core's side.
//
// A replica sends a [Request] with patterns of table names and the positions of the copies that it
// has. The core answers with an endless, ordered stream of frames, the feed. A [Frame] has sections,
// each about one table. For each table they arrive in this order:
//
//	Begin                      the table and its options; Live sections may follow from here on
//	Resume or FullCopy         start from a clone of the published copy, or from an empty one
//	CatchUp ...                what has changed since the replica's position, or all entries
//	Synced                     the catch-up is complete
//
// Live sections are shared by all replicas, and are interleaved with the catch-up in any way. Alter,
// a Begin that starts over, or one of Absent, Forbidden and Local may come at any time.
//
// A sync is a [Sync] request that the replica sends beside the feed, and that the core answers in
// it: after every change that the core had when the request arrived, and after the announcement of
// every selected table that it had then. A feed has at most one sync outstanding.
//
// A replica must follow these rules, or its readers see values go back:
//
//  1. It applies CatchUp sections to a private copy. Meanwhile it buffers the latest Live entry of
//     each key, deletes included, and applies those last.
//  2. After Synced it sends a new sync, and publishes the copy only when that is answered.
//  3. It adopts a token only when it publishes. That is the last one of a Begin or Live section.
//  4. It applies a frame as a whole, and publishes all strong tables together. While a strong table
//     that it shows is catching up, it publishes none of them. Frames end between transactions, so
//     the strong tables are then at the position in the last [Frame.Strong].
//  5. It checks a FullCopy or Absent section against the Cluster in the same frame. If it does not
//     accept the section from this core, it has to reconnect.
//
// The first frame has the feed's ID and the Cluster. The core sends a frame at least every 1.5 s.
// A frame with a [RefusalError] is the last.
//
// Every message starts with a version. A core may use a later version only for a replica whose
// request has it.
//
// # Devices
//
// A device is a replica that keeps its copy on disk and writes offline, often behind a slow link. It
// sets [Request.IsDevice], and its feed differs in these ways:
//
//   - It is compressed; see [Decompress]. A frame of a catch-up has about 32 KiB.
//   - It has only the keys that the user may read. Begin and Alter carry the user's [Access]. If the
//     readable keys change, the table begins again, and its earlier tokens no longer resume.
//   - Frames without news are left out, so the answers to its syncs are the only signs of life. A token
//     that has changed through other keys comes every two minutes. It is never asked to move.
//   - A sync may name delivered writes, and [Frame.Confirmed] says which of them the core had. A push may
//     ask for a [Delivered] section instead, which needs no sync.
//   - An eventual table that cannot be resumed is compared instead of copied, even the first time.
//   - With [Request.FetchesLarge], it has references in place of large entries, and strong tables are compared too.
//
// A comparison needs no new connection, and goes like this:
//
//	Compare                    the core names a number of buckets, and waits
//	                           the device sends the [Sums] of a private copy in its next sync
//	Bucket, CatchUp ...        each bucket whose sum differs, whole and in ascending order
//	Synced                     the catch-up is complete
//
// Rules 1 to 5 apply, with Compare in the place of FullCopy, and so do these:
//
//  6. The private copy starts as that of an interrupted catch-up, as a clone of the published one, or
//     empty. It must be of the same table ID, or equal entries could keep invalid contexts. Only Bucket
//     and CatchUp sections change it between Compare and Synced.
//  7. The private copy of an interrupted catch-up is continued only by a comparison, never after Resume.
//     It has missed live changes that no token accounts for.
//  8. A confirmed write is in the table's copy only if that copy is published with the frame that has the
//     answer. Otherwise the device names the write again, unless the table is absent or forbidden.
//
// # Large entries
//
// A large entry in the feed would delay all that follow it, and would never pass a link that ends each connection
// after fewer bytes. So a device may ask for a [Reference] instead of each entry above [MaxInlineBytes], and of
// some smaller ones in a comparison. Only the Live sections of strong tables never have any. It fetches the
// entry beside the feed, with an [EntryRequest]:
//
//	GET /v1/feed/ID/entry?table=T&table_id=N&key=K                          at first
//	GET /v1/feed/ID/entry?table=T&table_id=N&key=K&digest=D&offset=M        to continue, at any core
//
// The response is in blocks like the feed, and has an [EntryHead] and up to 512 KiB of the entry. If the core no
// longer has the entry with that digest, it starts with the key's current one. These rules apply:
//
//  9. A key with a reference keeps showing its earlier entry, and counts in the sums with [Reference.Sum]. The
//     device stores the reference with its token. Until the entry has arrived, the copy does not cover the syncs
//     since then, and does not have the key's confirmed writes.
//  10. A first copy, one with newly readable keys, and that of a strong table are published only when those
//     entries have arrived.
//  11. The device checks an entry against its digest, and drops it if the feed has replaced the reference by an
//     entry or a delete. If its Sum is not the reference's, it may be ahead of the feed. It is then shown only
//     after the answer to a later sync, and the key keeps any reference that has come since the request.
//
// A POST to the same path asks for several entries; see [EntryRequest.EncodeBatch]. Their responses follow each other.
// A device shows the delete of a value only after the entries that it awaited by then,
// because the value may have moved to one of their keys.
//
// A sync above 64 KiB is uploaded in parts like a large write (see package push), and then sent without a body.
//
// # Patches
//
// A replica or device that sets [Request.ReadsPatches] may get entries that are [Patched]. Their siblings and base
// are patches against their value. In a Live section, that value may be a patch against the key's previous one, but
// only once the table's catch-up is complete. A request for an entry names the values that the device has:
//
//	GET /v1/feed/ID/entry?table=T&table_id=N&key=K&sources=COPY,PENDING&context=C
//
// A patch that is damaged, or whose source the replica lacks, fails its checksum. These rules then apply:
//
//  12. A device treats the entry as a reference, where it could have got one. If the patches of a fetched entry
//     fail, it fetches that again without any.
//  13. Otherwise the replica reconnects, and the catch-up has the whole value. If that happens twice in a minute, it
//     reconnects without ReadsPatches.
//
// With [Request.ReadsDifferences], the small frames of edits are sent as differences from earlier ones; see [Window].
//
// A device whose request is [WithSiblingHashes] gets hashes in place of the values of a resolved key's siblings.
//
// # Prefixes
//
// With [Request.Followed], a device gets only some of the keys that it may read, and its [Access] names no others. To
// change them it reconnects, and says in [Copy.Keys] what each copy has. The core then resumes the keys that stay, and
// adds all entries of the new ones to that catch-up.
//
//  14. At Resume, the device removes the keys outside Access.Read from its private copy.
//
// # Returning in one request
//
// A request with an [Opening] includes the first sync, and may offer the sums of its copies. The first frame then has
// an [Identity] section, which the device checks before it uses anything else. The core answers that sync, and any with
// sums, after the catch-ups, unless one needs sums or takes long. These rules apply:
//
//  15. In such a feed, any answer that follows Synced completes rule 2. The device sends a new sync only if none is outstanding.
//  16. A Compare section with the ID [OfferedComparison] uses the offered sums, and does not wait. The private copy
//     starts as a clone of the published one. A device offers no sums for a table with an interrupted catch-up.
package feed

// Design decisions.
//
// When does a read replica move to another core?
//
// When its core has more replicas than the mean, and another has at least two fewer. The replica picks the
// destination, because only it knows which cores it can reach. Rejected: a threshold of two above the mean, which
// leaves a core that has returned without replicas if the other two have three each.
//
// How does a read replica tell a recovered cluster from a node that restarted empty?
//
// Both may list only one member, so names cannot tell. A core therefore also sends a hash of the secret that the
// cluster's first node drew, and the time of the last restore. With the same hash, the missing members were
// forgotten. With a later restore, an operator has replaced the data. Rejected: following any node after a timeout,
// which only delays the wipe; and following any node that has the tables, because programs create their tables when
// they start.
//
// Why are large entries fetched, and not sent in parts within the feed?
//
// Parts would fill the buffers of the feed's connection, behind which small entries would wait, and a link that
// ends connections after some bytes would keep ending the feed.
//
// Why does a core remember the values that it has sent?
//
// A patch needs the value that the replicas have, which is not the parent of the new one if a frame skips versions or
// shows a merge. And only three-way tables keep earlier values. Rejected: noting what each replica has, which takes
// memory and a patch for each of them.
//
// Why does a core cache its sums, instead of updating them with every write?
//
// Each user has other keys and another number of buckets, and the sum of a conflict needs its handler. Rejected: a
// token that resumes after any time, because no core knows which keys were deleted before its log begins.
//
// Why does a device not always send its sums when it connects?
//
// They take up to 2 MiB for each table, and are needed only if the token fails, which the core alone knows. So a browser
// offers them only after a long absence, and for small copies. Reconnecting with them would cost a slow link several more
// round trips than a sync, and interrupt the other tables.

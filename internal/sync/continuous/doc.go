// Package continuous keeps a backup of a cluster current in a folder or a bucket, and reads it back.
//
// # The log
//
// A [Follower] asks a node for an increment every few seconds (package increment). If that has changes, it stores the
// increment with the chunks that the destination lacks, and then the next entry of the log. Only that entry makes them
// count, so a crash leaves nothing but unused files. The entry has the follower's whole state (entry.go).
// Neither repeats the tables that are idle (positions.go).
//
// An entry names its cluster, and the follower of another cluster is refused, unless that cluster was restored from the
// destination while this entry was its last.
//
// # Two followers
//
// Many services cannot refuse a write because its name is taken, so nothing depends on that. Each entry has a name of its
// own, and names its predecessor. Two followers that write at once make two siblings with one number. Each of those is a
// whole state, and the log is a tree (log.go).
//
// After storing an entry, a follower lists the entries with that number. If it finds only its own, it stores a
// confirmation, and its round has succeeded. Of two siblings, at least the later one sees the other, so at most one is
// confirmed. The latest state is the entry with the highest number: the confirmed one, or else the newest. A follower
// continues that entry, and stands by for a while if it is another's.
//
// So the latest state has all that any round has confirmed: an entry with a higher number was read from the cluster after
// one with this number was stored, and an unconfirmed sibling never wins. A confirmation also shows that its entry has
// existed, which nothing else does for the last one.
//
// # Generations
//
// A generation is a full backup, with the entries up to the next one. The first full backup is simply the first
// increment. Later ones are taken beside the increments, so that those never pause:
//
//	entry    ... 6   7   8   9   10 ...
//	              [ full ]   ^ names it, and begins its generation
//
// This one began after entry 6, and entry 9 was read after it had ended. It has each key as of some time in between. A key
// that has changed since 6 is in 7, 8 or 9 too. So the state at 9 or later is the full backup with all increments from 7 on,
// and the states at 7 and 8 belong to the previous generation (state.go).
//
// A generation is removed once the next one is older than Config.Keep, so the latest never is (prune.go).
//
// # Damage
//
// The follower reads back what the latest state needs (scrub.go). If a file is bad, it reports the backup as behind, and
// begins a new generation, which stores the bad chunks again (checker.go). A restore can skip bad files (gaps.go).
//
// # Erasures
//
// The marks of erasures are also stored in files of their own. A restore of an earlier state applies all later marks,
// and those of the cluster, and can read them even if a later increment is damaged (marks.go).
//
// # Files
//
//	kvnode-backup              the version of this format, and a hash of the public key
//	log/THOUSANDS/NUMBER-ID    an entry, with its increment if that is small; in format 1, without -ID
//	confirmed/THOUSANDS/NUMBER the confirmation of an entry; format 1 has none
//	data/NUMBER-ID-PART        a part of a larger increment, or of a full backup
//	data/NUMBER-ID-positions-N a copy of the positions of all tables, if there are many
//	uses/NUMBER-ID-PART        the chunks that its values have, and their sizes
//	erasures/NUMBER-ID-PART    its marks
//	chunks/XX/NAME             a chunk, under its SHA-256, or an HMAC of that
//
// All but the first begin with the SHA-256 of their name and contents, and are then encrypted if there is a key.
// A file is replaced only to repair it. A follower continues a log of format 1 in format 2.
package continuous

// Design decisions.
//
// Why does a continuous backup save keys, and not the files of the disk?
//
// A node has several stores, and each member's files differ. Keys can come from any member, and a restore can leave
// out the erased ones. The follower has the secret key, and not only the public one, because it reads the destination
// to resume and to remove old files.

// Package continuous keeps a backup of a cluster current in a folder or a bucket, and reads it back.
//
// # The log
//
// A [Follower] asks a node for an increment every few seconds (package increment). If that has changes, it stores the
// increment with the chunks that the destination lacks, and then creates the next entry of the log. Only that entry
// makes them count, so a crash leaves nothing but unused files. The entry has the follower's whole state (log.go).
//
// No file is ever changed. Creating an entry fails if its number is taken, so of two followers one wins, and the other
// stands by. An entry also names its cluster, and the follower of another cluster is refused, unless that cluster was
// restored from the destination while this entry was its last.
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
// # Erasures
//
// The marks of erasures are also stored in files of their own. A restore of an earlier state applies all later marks,
// and those of the cluster, and can read them even if a later increment is damaged (erasures.go).
//
// # Files
//
//	kvnode-backup           the version of this format, and a hash of the public key
//	log/THOUSANDS/NUMBER    an entry, with its increment if that is small
//	data/NUMBER-ID-PART     a part of a larger increment, or of a full backup
//	uses/NUMBER-ID-PART     the chunks that its values have
//	erasures/NUMBER-ID-PART its marks
//	chunks/XX/NAME          a chunk, under its SHA-256, or an HMAC of that
//
// All but the first begin with the SHA-256 of their name and contents, and are then encrypted if there is a key.
package continuous

// Design decisions.
//
// Why does a continuous backup save keys, and not the files of the disk?
//
// A node has several stores, and each member's files differ. Keys can come from any member, and a restore can leave
// out the erased ones. The follower has the secret key, and not only the public one, because it reads the destination
// to resume and to remove old files.

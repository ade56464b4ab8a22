// Package store manages the data directory of a device, which is a read replica that writes offline.
//
// The directory contains:
//
//	queue/        the pending writes of each user (package disk)
//	copy/         the copy of the cluster's tables (package disk)
//	copy.old/     a damaged copy that is being deleted
//	plugins/      the downloaded handlers of those tables
//	*/COMMITS     the number of that store's last commit, which reveals a shortened log
//	ballast       32 MiB that are released for a start on a full disk (on Linux)
//	store/DEVICE  the format of the directory. It is written once the queue exists
//	store/ISSUER  a random number, by which the device recognizes its own contexts
//
// A node keeps its own data in store/, and refuses that folder if it has other files. So nodes of all
// releases refuse a device's directory.
//
// The queue and the copy are separate stores because they differ in value. The cluster has everything
// that the copy has, so a damaged copy is deleted and fetched again. The queue may hold the only copy of
// an acknowledged write, so it is never replaced: if it is damaged or missing, [Open] fails.
//
// # When the disk fills up or fails
//
// Three thresholds of free space apply. First the copy takes no more data, so that a table which the device
// only reads cannot use up the room for its writes. Then the device accepts no new writes (see
// [Dir.CheckRoom]). Both depend on the size of the disk (reserve.go). Below 16 MiB the queue takes only another
// 256 KiB.
//
// A store that has failed to write is opened again by a later commit, with exponential backoff. The
// commit that failed may or may not be on disk, so the caller repeats it.
//
// dir.go has the life cycle, marker.go tells a device's directory from a node's, records.go has
// one store, and adapters.go the interfaces through which the device uses them. commit_count.go,
// issuer.go, modules.go and ballast.go explain their files, and logins.go the records of several users.
package store

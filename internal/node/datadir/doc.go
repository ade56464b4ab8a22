// Package datadir manages a node's data directory: it opens the engine's store, keeps the node serving
// when the disk fails or fills up, and rebuilds the store once the disk works again.
//
// The directory contains:
//
//	store/          the catalogue and the eventual tables on disk (package disk)
//	store.next/     a replacement store that is being written
//	store.whole/    a complete replacement that has not been renamed to store yet
//	store.aside-N/  a damaged store, kept for the operator; see loss.go for its file LOST
//	store.incomplete  keeps the node from serving alone; see incomplete.go
//	store.outdated  says that the store may lack writes that the node has had; see outdated.go
//	node.name       the default of the node's name
//	cluster.secret  the secret that a node with users has made for its routes
//	users.required  keeps the node from starting without users; see users.go
//	members.json    the addresses of the known members
//	clock.json      the last known time, and the jumps of the clock (package steady)
//	content/        the chunks of content tables (package chunkstore)
//	content.keep    stops their garbage collection; see chunks.go
//	journal/        the conflict journal (package journal)
//	reports/        the overlaps of each person's edits (package reports)
//	dropped/        writes that a drop on another node has discarded (package dropped)
//	scratch/        the values that have left memory, until the process ends (package scratch)
//	cache/          compiled handlers (package plugins)
//	consistent/     the strong tables (package internal/strong/member); see strong.go for its file DAMAGED
//	shards/         the sharded tables (package internal/strong/member)
//	FOLDER.used     says that a folder is not new, even if it is empty (package dirlayout); see lost_folders.go
//
// # When the disk fails
//
// The engine has all its data in memory or in scratch files, and the store is a durable copy. A store that has refused one
// write is out of date and cannot be patched. The node then runs degraded, without its disk, and
// [Dir.Watch] tries, with exponential backoff, to write everything to a new store beside the old one. A
// store in which damage was found is rebuilt in the same way.
//
// Invariant: the old store is removed only after the new one is complete, so a crash at any point
// leaves either the old store, or no store and a complete store.whole. There is one exception: on a disk
// too full for both, an undamaged old store is removed first if other members have all its data on their
// disks. A damaged store is never deleted, because it may hold the last copy of something.
//
// dir.go has the life cycle, store.go the adapter to engine.Disk, rebuild.go the replacement of a
// store, space.go the handling of a full disk, loss.go the reporting of unreadable data, and
// members.go the file of addresses.
package datadir

package gateway

import (
	"slices"

	"github.com/kvnode/kvnode/internal/base/private"
	"github.com/kvnode/kvnode/internal/users/access"
)

// Verb identifies an operation of the store. Each is named after its method of [View], except for
// OpenConflicts, which is a scan for the keys that have siblings. History also covers Revision and Trash, and Undo covers UndoAll.
type Verb int

// The verbs. Nobody may use the zero Verb.
const (
	_ Verb = iota

	// Verbs on keys.

	Get
	GetMany
	Match
	Scan
	Count
	Explain
	OpenConflicts
	Watch
	Put
	Delete
	Erase
	Remove
	DeleteMatching
	Incr
	Expire
	Persist
	History
	Undo
	CallCommand
	CallQuery

	// Verbs on transactions. UseSession covers every call on a session that is already open.

	Txn
	BeginSession
	UseSession

	// Verbs on tables and backups.

	Tables
	Table
	CreateTable
	AlterTable
	ClearTable
	DropTable
	Backup
	Restore

	// Verbs on indexes and transforms.

	AddIndex
	DropIndex
	Transform
	CancelTransform

	// Verbs on shards. Their boundaries are keys, so listing them is a read of the table.

	Shards
	SplitShard
	MergeShard

	// Verbs on the chunks of content tables.

	ContentStatus
	CheckContent

	// Verbs on plugins and handlers.

	Plugins
	Plugin
	ExportPlugin
	InstallPlugin
	RemovePlugin
	HandlerLog
	Activate
	Rollback
	Disable
	ActivateShadow
	Shadow
	EndShadow

	// Verbs on conflicts.

	Conflicts
	Conflict
	Resolve
	Replay
	ReplayModule
	Settle

	// Verbs on the cluster.

	Status
	Members
	ReadReplicas
	Sites
	Forget
	Voters
	SetVoters
	Recover
	Adopt
	AcceptCluster

	// Feed covers opening and syncing the feed of a read replica.

	Feed

	// Push delivers the pending writes of a device.

	Push
	// Spaces covers all requests about spaces and their members, and about end users.
	Spaces
)

// Right returns the right that a user needs to use the verb on the given tables. A verb that works
// on tables and is given none needs its role on all of them. Other verbs ignore the tables.
//
// For verbs that are open to any user, the View applies further checks that depend on the arguments
// or on the result.
func (v Verb) Right(tables ...string) access.Right { return v.admit(v.rightOfUsers(tables)) }

// IsForEndUsers reports whether the verb is safe for strangers, because the View keeps it within their
// prefixes and their limits.
func (v Verb) IsForEndUsers() bool {
	return slices.Contains([]Verb{
		Get, GetMany, Match, Scan, Count, Watch, OpenConflicts, Put, Delete, Tables, Table, Conflicts, Conflict, Resolve, Feed, Push,
		History, Undo, Spaces, ExportPlugin,
	}, v)
}

// admit extends a right to end users if the verb is for them.
func (v Verb) admit(right access.Right) access.Right {
	if v.IsForEndUsers() {
		return right.WithEndUsers()
	}
	if v == Erase {
		return private.Of(right).WithSpaceOwners()
	}
	return right
}

func (v Verb) rightOfUsers(tables []string) access.Right {
	switch v {
	case Get, GetMany, Match, Scan, Count, Explain, OpenConflicts, Watch, CallQuery, Table, Shadow, Backup, CheckContent, Shards, History:
		return access.On(access.Read, tables...)
	case Put, Delete, Erase, Remove, DeleteMatching, Incr, Expire, Persist, CallCommand, CreateTable, ClearTable, Settle, Undo:
		return access.On(access.Write, tables...)
	case AlterTable, DropTable, AddIndex, DropIndex, Transform, CancelTransform, SplitShard, MergeShard,
		Activate, Rollback, Disable, ActivateShadow, EndShadow:
		return access.On(access.Admin, tables...)
	case Feed:
		// It stays open when the last right is revoked, so that the replica is told to drop its tables.
		return access.AnyUser()
	case Spaces:
		return private.Of(access.Everywhere(access.Admin)).OrAnyEndUser()
	case BeginSession, UseSession:
		return access.OnAny(access.Read)
	case HandlerLog, ContentStatus:
		// No chunk, or line that a handler prints belongs to one table.
		return access.Everywhere(access.Read)
	case Restore, InstallPlugin, ReplayModule, RemovePlugin, Forget, SetVoters, Recover, Adopt, AcceptCluster:
		// A backup contains modules, so restoring one installs code. ReplayModule runs uploaded code.
		return access.Everywhere(access.Admin)
	case Txn, Push, Tables, Plugins, Plugin, ExportPlugin, Conflicts, Conflict, Resolve, Replay, Status, Members, ReadReplicas, Sites, Voters:
		return access.AnyUser()
	}
	return access.Right{}
}

// LeastRight returns what a user needs before a server reads a request for the verb. That is Right, except
// for a verb that accepts rights on key prefixes, whose keys only the View checks.
func (v Verb) LeastRight(table string) access.Right {
	if v.TakesPrefixes() {
		return v.RightForKeys(table)
	}
	return v.Right(table)
}

// RightForKeys returns the right to use a verb that takes prefixes on some keys.
func (v Verb) RightForKeys(table string, keys ...string) access.Right {
	return v.admit(access.OnKeys(v.prefixRole(), table, keys...))
}

// TakesPrefixes reports whether a right on a prefix of each key that the verb concerns can replace Right.
func (v Verb) TakesPrefixes() bool {
	return slices.Contains([]Verb{Get, GetMany, Match, Scan, Count, Watch, OpenConflicts, Table, Put, Delete, Erase, History, Undo}, v)
}

func (v Verb) prefixRole() access.Role {
	if slices.Contains([]Verb{Put, Delete, Erase, Undo}, v) {
		return access.Write
	}
	return access.Read
}

// IsOnKeys reports whether a verb reads or changes the keys of the one table that it names.
func (v Verb) IsOnKeys() bool { return v >= Get && v <= CallQuery || v == ClearTable || v == Settle }

// NeedsView reports whether Right is not enough to keep a user from other tables, because the tables
// are in the verb's arguments or its result.
func (v Verb) NeedsView() bool {
	return slices.Contains([]Verb{Txn, Push, BeginSession, UseSession, Tables, Plugins, Plugin, Conflicts, Conflict, Resolve, Replay, ReadReplicas, Sites}, v)
}

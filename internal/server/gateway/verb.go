package gateway

import (
	"github.com/kvnode/kvnode/internal/users/access"
)

// Verb identifies an operation of the store, and has a row in verbRules. Most are named after their method of [View].
// OpenConflicts is a scan for the keys that have siblings. History also covers Revision, Trash and Edits, and Undo covers UndoAll.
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
	// OverlapReports covers listing and dismissing them.
	OverlapReports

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

	numVerbs
)

// verbRule says who may use a verb.
type verbRule struct {
	scope  scope
	role   access.Role
	traits traits
}

// scope says where a user needs the role of a verb.
type scope int

const (
	nobody scope = iota
	// onTables means the tables that the request names, or all if it names none.
	onTables
	onAnyTable
	everywhere
	// anyUser needs no role.
	anyUser
)

// traits is a set of the following. The methods of Verb with the same names explain the first four.
type traits int

const (
	onKeys traits = 1 << iota
	takesPrefixes
	forEndUsers
	needsView
	// forSpaceOwners admits only the end users who own the spaces of all keys.
	forSpaceOwners
	// forAnyEndUser admits every end user, whatever the role.
	forAnyEndUser
)

// verbRules has the rights of all verbs. Nobody may use one without a row.
var verbRules = [numVerbs]verbRule{ //nolint:gochecknoglobals // it is never changed
	Get:            {scope: onTables, role: access.Read, traits: onKeys | takesPrefixes | forEndUsers},
	GetMany:        {scope: onTables, role: access.Read, traits: onKeys | takesPrefixes | forEndUsers},
	Match:          {scope: onTables, role: access.Read, traits: onKeys | takesPrefixes | forEndUsers},
	Scan:           {scope: onTables, role: access.Read, traits: onKeys | takesPrefixes | forEndUsers},
	Count:          {scope: onTables, role: access.Read, traits: onKeys | takesPrefixes | forEndUsers},
	Explain:        {scope: onTables, role: access.Read, traits: onKeys},
	OpenConflicts:  {scope: onTables, role: access.Read, traits: onKeys | takesPrefixes | forEndUsers},
	Watch:          {scope: onTables, role: access.Read, traits: onKeys | takesPrefixes | forEndUsers},
	Put:            {scope: onTables, role: access.Write, traits: onKeys | takesPrefixes | forEndUsers},
	Delete:         {scope: onTables, role: access.Write, traits: onKeys | takesPrefixes | forEndUsers},
	Erase:          {scope: onTables, role: access.Write, traits: onKeys | takesPrefixes | forSpaceOwners},
	Remove:         {scope: onTables, role: access.Write, traits: onKeys},
	DeleteMatching: {scope: onTables, role: access.Write, traits: onKeys},
	Incr:           {scope: onTables, role: access.Write, traits: onKeys},
	Expire:         {scope: onTables, role: access.Write, traits: onKeys},
	Persist:        {scope: onTables, role: access.Write, traits: onKeys},
	History:        {scope: onTables, role: access.Read, traits: onKeys | takesPrefixes | forEndUsers},
	Undo:           {scope: onTables, role: access.Write, traits: onKeys | takesPrefixes | forEndUsers},
	CallCommand:    {scope: onTables, role: access.Write, traits: onKeys},
	CallQuery:      {scope: onTables, role: access.Read, traits: onKeys},
	Txn:            {scope: anyUser, traits: needsView},
	BeginSession:   {scope: onAnyTable, role: access.Read, traits: needsView},
	UseSession:     {scope: onAnyTable, role: access.Read, traits: needsView},
	Tables:         {scope: anyUser, traits: forEndUsers | needsView},
	Table:          {scope: onTables, role: access.Read, traits: takesPrefixes | forEndUsers},
	CreateTable:    {scope: onTables, role: access.Write},
	AlterTable:     {scope: onTables, role: access.Admin},
	ClearTable:     {scope: onTables, role: access.Write, traits: onKeys},
	DropTable:      {scope: onTables, role: access.Admin},
	Backup:         {scope: onTables, role: access.Read},
	// A backup contains modules, so restoring one installs code.
	Restore:         {scope: everywhere, role: access.Admin},
	AddIndex:        {scope: onTables, role: access.Admin},
	DropIndex:       {scope: onTables, role: access.Admin},
	Transform:       {scope: onTables, role: access.Admin},
	CancelTransform: {scope: onTables, role: access.Admin},
	Shards:          {scope: onTables, role: access.Read},
	SplitShard:      {scope: onTables, role: access.Admin},
	MergeShard:      {scope: onTables, role: access.Admin},
	// No chunk belongs to one table.
	ContentStatus: {scope: everywhere, role: access.Read},
	CheckContent:  {scope: onTables, role: access.Read},
	Plugins:       {scope: anyUser, traits: needsView},
	Plugin:        {scope: anyUser, traits: needsView},
	ExportPlugin:  {scope: anyUser, traits: forEndUsers},
	InstallPlugin: {scope: everywhere, role: access.Admin},
	RemovePlugin:  {scope: everywhere, role: access.Admin},
	// No line that a handler prints belongs to one table.
	HandlerLog:     {scope: everywhere, role: access.Read},
	Activate:       {scope: onTables, role: access.Admin},
	Rollback:       {scope: onTables, role: access.Admin},
	Disable:        {scope: onTables, role: access.Admin},
	ActivateShadow: {scope: onTables, role: access.Admin},
	Shadow:         {scope: onTables, role: access.Read},
	EndShadow:      {scope: onTables, role: access.Admin},
	Conflicts:      {scope: anyUser, traits: forEndUsers | needsView},
	Conflict:       {scope: anyUser, traits: forEndUsers | needsView},
	OverlapReports: {scope: anyUser, traits: forEndUsers | needsView},
	Resolve:        {scope: anyUser, traits: forEndUsers | needsView},
	Replay:         {scope: anyUser, traits: needsView},
	// It runs uploaded code.
	ReplayModule:  {scope: everywhere, role: access.Admin},
	Settle:        {scope: onTables, role: access.Write, traits: onKeys},
	Status:        {scope: anyUser},
	Members:       {scope: anyUser},
	ReadReplicas:  {scope: anyUser, traits: needsView},
	Sites:         {scope: anyUser, traits: needsView},
	Forget:        {scope: everywhere, role: access.Admin},
	Voters:        {scope: anyUser},
	SetVoters:     {scope: everywhere, role: access.Admin},
	Recover:       {scope: everywhere, role: access.Admin},
	Adopt:         {scope: everywhere, role: access.Admin},
	AcceptCluster: {scope: everywhere, role: access.Admin},
	// It stays open when the last right is revoked, so that the replica is told to drop its tables.
	Feed:   {scope: anyUser, traits: forEndUsers},
	Push:   {scope: anyUser, traits: forEndUsers | needsView},
	Spaces: {scope: everywhere, role: access.Admin, traits: forEndUsers | forAnyEndUser},
}

func (v Verb) has(t traits) bool { return verbRules[v].traits&t != 0 }

// Right returns the right that a user needs to use the verb on the given tables. A verb that works
// on tables and is given none needs its role on all of them. Other verbs ignore the tables.
//
// For verbs that are open to any user, the View applies further checks that depend on the arguments
// or on the result.
func (v Verb) Right(tables ...string) access.Right { return v.admit(v.rightOfUsers(tables)) }

// IsForEndUsers reports whether the verb is safe for strangers, because the View keeps it within their
// prefixes and their limits.
func (v Verb) IsForEndUsers() bool { return v.has(forEndUsers) }

// admit extends a right to end users if the verb is for them.
func (v Verb) admit(right access.Right) access.Right {
	switch {
	case v.has(forEndUsers):
		return right.WithEndUsers()
	case v.has(forSpaceOwners):
		return right.WithSpaceOwners()
	}
	return right
}

func (v Verb) rightOfUsers(tables []string) (right access.Right) {
	switch rule := verbRules[v]; rule.scope {
	case nobody: // the zero Right is never granted
	case onTables:
		right = access.On(rule.role, tables...)
	case onAnyTable:
		right = access.OnAny(rule.role)
	case everywhere:
		right = access.Everywhere(rule.role)
	case anyUser:
		right = access.AnyUser()
	}
	if v.has(forAnyEndUser) {
		return right.OrAnyEndUser()
	}
	return right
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
func (v Verb) TakesPrefixes() bool { return v.has(takesPrefixes) }

func (v Verb) prefixRole() access.Role {
	if v.TakesPrefixes() {
		return verbRules[v].role
	}
	return access.Read
}

// IsOnKeys reports whether a verb reads or changes the keys of the one table that it names.
func (v Verb) IsOnKeys() bool { return v.has(onKeys) }

// NeedsView reports whether Right is not enough to keep a user from other tables, because the tables
// are in the verb's arguments or its result.
func (v Verb) NeedsView() bool { return v.has(needsView) }

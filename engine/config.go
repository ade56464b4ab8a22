package engine

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"
	"unicode/utf8"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/base/steady"
	"github.com/kvnode/kvnode/internal/features/content/source"
	"github.com/kvnode/kvnode/internal/features/dropped"
	journallog "github.com/kvnode/kvnode/internal/features/journal"
	"github.com/kvnode/kvnode/internal/features/redis"
	"github.com/kvnode/kvnode/internal/features/reports"
	"github.com/kvnode/kvnode/internal/model/tablerules"
	"github.com/kvnode/kvnode/kv"
)

// Config configures one incarnation of a node. Zero fields take the values of DefaultConfig.
type Config struct {
	// Name is the node's human-readable name, unique among the live members of a cluster. Required.
	Name string
	// Cluster is the cluster's name, shown in Status. Default "kvnode".
	Cluster string
	// Site names the set of nodes that can fail together with this one. Default kv.DefaultSite.
	Site string
	// Actor identifies this incarnation. It must be newly generated at every start. Its String is
	// the node's ID on the network. Required.
	Actor clock.Actor
	// HTTP and Route are the addresses advertised to the other members.
	HTTP  string
	Route string
	// ExpectPeers says that this node joins an existing cluster: it waits up to ReadyWait for a
	// first peer before it serves alone. A node whose carried state knows of other members does so
	// too.
	ExpectPeers bool
	// HasNoAddresses says that the node knows no address of another one, so that ExpectPeers is only for members that may
	// dial it after it has lost its data. It then does not wait if it has its data, or may start a cluster alone.
	HasNoAddresses bool
	// Attached reports whether the node has been admitted to the network. It does not become ready
	// while this returns false. Default: always true.
	Attached func() bool
	// IsIncomplete, unless it is nil, reports whether some of the node's stored data was unreadable. While it
	// does, a member becomes ready only with a peer that has the cluster's data. It must not block.
	IsIncomplete func() bool
	// ReadyWait is how long a joining node waits for a first peer. Default 3 s. A longer time
	// delays a start without peers. Peers that the node has already found get at least 3 s to answer.
	ReadyWait time.Duration
	// HelloInterval is the time between heartbeats. Default 250 ms. A longer time is cheaper but
	// detects failures later.
	HelloInterval time.Duration
	// SuspectAfter is how long a peer may be silent before it counts as disconnected. Default 1.2
	// s.
	SuspectAfter time.Duration
	// SyncInterval is the mean time between repair rounds with a peer whose clocks differ. Default
	// 1 s, with jitter.
	SyncInterval time.Duration
	// StableView is how long the membership must be unchanged before a merger runs a handler.
	// Default 2 s.
	StableView time.Duration
	// AckTimeout is how long a write waits for the acknowledgement of a member that makes no progress. Default 5 s.
	AckTimeout time.Duration
	// ForgetAfter is how long a member may be down before it is forgotten, after which nothing
	// waits for it. The default of 24 h applies only to members that are not expected back. Any other
	// time applies to every member, so conflicts lose their bases in a longer network split.
	ForgetAfter time.Duration
	// ForgetAll makes the default of ForgetAfter apply to every member too.
	ForgetAll bool
	// ForgetDelay replaces the default of ForgetAfter without changing to whom it applies. It is for tests.
	ForgetDelay time.Duration
	// ForgetDevicesAfter is how long the receipts of a device's last writes are kept. Default 90 days. With less, more
	// writes whose answers were lost need a person.
	ForgetDevicesAfter time.Duration
	// Disposable says that this node is not expected back once it is gone, even if it has a Disk.
	Disposable bool
	// LateBytes bounds the memory for overwritten values, which are kept so that a write based on an old
	// read can be merged with that read as its base. Unless their table is three-way, they are kept for at
	// most ten minutes. It includes their metadata.
	// Default 64 MiB, which shrinks with a memory limit below 8 GiB. With less, the conflicts
	// of slow writers lose their base sooner.
	LateBytes int64
	// FixLateBytes keeps LateBytes from shrinking if it equals the default. No other value ever shrinks.
	FixLateBytes bool
	// HistoryBytes bounds the memory for the records of edits in three-way tables. Zero means 256 MiB
	// plus four times the size of those tables. With less, keys may be Failed after a network split.
	HistoryBytes int64
	// CloseAfter is how long an incarnation must have been dead before the members start to retire
	// its actor. Default 1 min.
	CloseAfter time.Duration
	// KeepRetired is how many retirement records the cluster keeps, each for up to 90 days, for
	// members that were down. Default 4096. With fewer, a node that returns with an old disk must
	// discard its data sooner. It keeps up to four times as many while a member lacks some.
	KeepRetired int
	// Restarts counts the restarts that led to this incarnation.
	Restarts int
	// OnTrap is what the merging node does when a handler traps. Default RestartInPlace.
	OnTrap TrapAction
	// Secret authenticates context tokens if this node starts a new cluster; nodes that join adopt
	// it. It must be at least 16 unguessable bytes. The default is drawn from Random, which is only
	// suitable for simulations.
	Secret []byte
	// Random is the source of jitter. By default it is seeded from the actor, which keeps
	// simulations deterministic.
	Random *rand.Rand
	// Now is the wall clock, used for timestamps. Default time.Now, whose monotonic reading keeps
	// intervals correct when the clock is set.
	Now func() time.Time
	// Events receives the node's events. It is called from several goroutines, and must neither
	// block nor call the engine. By default events are discarded.
	Events func(Event)
	// Builtin looks up a built-in handler by name. Such a handler is installed when a new table
	// names it, or when it is activated. By default there are none.
	Builtin func(name string) (h Builtin, ok bool)
	// Release is the protocol level that this node implements. Default LatestRelease; simulations
	// of an upgrade set an earlier one. Other nodes refuse one below 16, which is that of version 0.4.0.
	Release kv.Release
	// Legacy is the state carried over from an earlier incarnation in this process, or read by
	// Reopen. It may be nil.
	Legacy *CarriedState
	// Disk stores the catalogue and the persistent tables. If it is nil, everything is in memory.
	// It must either be empty or contain the state in Legacy.
	Disk Disk
	// DiskFails says that Disk currently fails writes, or lacks part of Legacy; see Engine.MoveTo.
	DiskFails bool
	// DiskIsOutdated says that Disk may lack writes that an earlier process had, because it was new or failing
	// at the time. If the node then starts alone, it refuses repeated edits; see Engine.AwaitSynced.
	DiskIsOutdated bool
	// Storage is the default storage of tables created at this node. Default InMemory.
	Storage kv.Storage
	// Placement says which chunks of content tables this node holds. Only kvnode.Open can set it.
	Placement source.Placement
	// MayForget, unless it is nil, is asked before a member is forgotten after ForgetAfter, and again
	// every few seconds while it refuses. It must not block. Only kvnode.Open sets it.
	MayForget func(member string) bool
	// Scripts runs the Lua scripts of Redis tables. Only kvnode.Open can set it.
	Scripts redis.Scripts
	// LargeKeys is told of the large values that Redis commands change. Only kvnode.Open can set it.
	LargeKeys redis.LargeKeys
	// Journal keeps the lasting entries of the conflict journal. Only kvnode.Open can set it. By default
	// they are in memory.
	Journal *journallog.Log
	// Reports keeps the overlaps of each person's edits. Only kvnode.Open can set it. By default nobody is told.
	Reports *reports.Store
	// Dropped gets the writes that this node must discard because their table was dropped or replaced while it
	// was away. Only kvnode.Open can set it. By default they are lost.
	Dropped *dropped.Folder
	// Memory is the node's memory limit. It is for internal use. Default: none.
	Memory *memlimit.Limit

	// bootstrapExpect is described in member_bootstrap.go.
	bootstrapExpect func() int
	// joinsOthers is set if the node was told of other nodes.
	joinsOthers bool
	// prefersDisk is described in disk_storage.go.
	prefersDisk bool
	// onForcedSettlement is set by ForceEarlySettlements.
	onForcedSettlement func()
	// clock is described in member_time.go. It may be nil.
	clock *steady.Clock
}

// minSecret is the minimum length of a secret, in bytes.
const minSecret = 16

// TrapAction is what the merging node does after a trap, once the connected members know of the
// quarantine.
type TrapAction string

// The trap actions.
const (
	// RestartInPlace asks the embedding program to close the engine and open the next incarnation
	// with its carried state.
	RestartInPlace TrapAction = "restart"
	// ExitProcess exits the process if a ready peer has all of this node's data. Otherwise the node
	// restarts in place.
	ExitProcess TrapAction = "exit"
)

// DefaultConfig returns the defaults.
func DefaultConfig() Config {
	return Config{
		Cluster:       "kvnode",
		ReadyWait:     3 * time.Second,
		HelloInterval: 250 * time.Millisecond,
		SuspectAfter:  1200 * time.Millisecond,
		SyncInterval:  time.Second,
		StableView:    2 * time.Second,
		AckTimeout:    5 * time.Second,
		ForgetAfter:   defaultForgetAfter,
		CloseAfter:    time.Minute,
		KeepRetired:   4096,
		LateBytes:     defaultLateBytes,
		OnTrap:        RestartInPlace,
		Attached:      func() bool { return true },
		Now:           time.Now,
		Events:        func(Event) {},
		Builtin:       func(string) (Builtin, bool) { return Builtin{}, false },
		Release:       LatestRelease,

		ForgetDevicesAfter: defaultForgetDevicesAfter,
	}
}

// Validate returns an error that names the first invalid field.
func (c Config) Validate() error {
	switch {
	case c.Name == "":
		return errors.New("config: Name is empty")
	case !tablerules.IsName(c.Name):
		return fmt.Errorf("config: Name %q: use 1 to 128 letters, digits, '-', '_' or '.', starting with a letter or digit", c.Name)
	case c.Site != "" && !tablerules.IsName(c.Site):
		return fmt.Errorf("config: Site %q: use 1 to 128 letters, digits, '-', '_' or '.', starting with a letter or digit", c.Site)
	case c.Actor.IsZero():
		return errors.New("config: Actor is zero; mint one with clock.NewActor")
	case !utf8.ValidString(c.Cluster), !utf8.ValidString(c.HTTP), !utf8.ValidString(c.Route):
		return fmt.Errorf("config: Cluster %q, HTTP %q and Route %q must be UTF-8", c.Cluster, c.HTTP, c.Route)
	case c.HelloInterval <= 0, c.SuspectAfter < 2*c.HelloInterval:
		return fmt.Errorf("config: SuspectAfter %v must be at least twice HelloInterval %v", c.SuspectAfter, c.HelloInterval)
	case c.ForgetDevicesAfter < 0:
		return fmt.Errorf("config: ForgetDevicesAfter %v is negative", c.ForgetDevicesAfter)
	case c.KeepRetired < 0:
		return fmt.Errorf("config: KeepRetired %d is negative", c.KeepRetired)
	case c.LateBytes < 0:
		return fmt.Errorf("config: LateBytes %d is negative", c.LateBytes)
	case c.HistoryBytes < 0:
		return fmt.Errorf("config: HistoryBytes %d is negative", c.HistoryBytes)
	case c.Release < FirstRelease:
		return fmt.Errorf("config: Release %d: the first is %d", c.Release, FirstRelease)
	case c.OnTrap != RestartInPlace && c.OnTrap != ExitProcess:
		return fmt.Errorf("config: OnTrap %q: use %q or %q", c.OnTrap, RestartInPlace, ExitProcess)
	}
	return nil
}

// withDefaults fills zero fields.
func (c Config) withDefaults() Config {
	d := DefaultConfig()
	c.Cluster = orDefault(c.Cluster, d.Cluster)
	c.ReadyWait = orDefault(c.ReadyWait, d.ReadyWait)
	c.HelloInterval = orDefault(c.HelloInterval, d.HelloInterval)
	c.SuspectAfter = orDefault(c.SuspectAfter, d.SuspectAfter)
	c.SyncInterval = orDefault(c.SyncInterval, d.SyncInterval)
	c.StableView = orDefault(c.StableView, d.StableView)
	c.AckTimeout = orDefault(c.AckTimeout, d.AckTimeout)
	c.ForgetAfter = orDefault(c.ForgetAfter, d.ForgetAfter)
	c.ForgetDevicesAfter = orDefault(c.ForgetDevicesAfter, d.ForgetDevicesAfter)
	c.CloseAfter = orDefault(c.CloseAfter, d.CloseAfter)
	c.KeepRetired = orDefault(c.KeepRetired, d.KeepRetired)
	c.LateBytes = orDefault(c.LateBytes, d.LateBytes)
	c.OnTrap = orDefault(c.OnTrap, d.OnTrap)
	c.Release = orDefault(c.Release, d.Release)
	c.Storage = c.Storage.Canonical()
	if c.Site == kv.DefaultSite {
		c.Site = ""
	}
	if c.Now == nil {
		c.Now = d.Now
	}
	if c.Attached == nil {
		c.Attached = d.Attached
	}
	if c.Events == nil {
		c.Events = d.Events
	}
	if c.Builtin == nil {
		c.Builtin = d.Builtin
	}
	c.Builtin = rememberBuiltins(c.Builtin)
	if c.Random == nil {
		c.Random = rand.New(rand.NewPCG(c.Actor.Origin(), 1))
	}
	for len(c.Secret) < minSecret {
		c.Secret = binary.BigEndian.AppendUint64(c.Secret, c.Random.Uint64())
	}
	return c
}

// Package catalogue says what holds in a cluster: tables, handlers, modules, members and closed
// incarnations. Its records are kept in a replica like any other, so there are siblings when both
// sides of a split wrote one. Every node derives from these the same facts, whatever it has seen
// before.
package catalogue

import (
	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/kv"
)

// The first letters of a key say what its record is.
const (
	KeyTable             = "t/" // name
	KeyHandler           = "h/" // table
	KeyShadow            = "w/" // table
	KeyPlugin            = "p/" // name/sha256
	KeyModule            = "m/" // sha256/chunk
	KeyQuarantine        = "q/" // hash of table, epoch, key, siblings and handler
	KeyMember            = "n/" // name
	KeySecret            = "k/" // what tokens are authenticated with
	KeyRetirement        = "s/" // incarnation
	KeyRelease           = "r/" // name; nodes of the first release pass over these
	KeyDisk              = "d/" // name; nodes before the third release pass over these
	KeyRetirementHorizon = "o/" // and over this one
	KeyAltered           = "a/" // option/table; nodes before the fourth release pass over these
	KeyTableDirectory    = "c/" // group of voters; nodes before the sixth release pass over these
	KeyRenamed           = "g/" // table; and over these
	KeyRemoved           = "e/" // table; the timestamps of its creations that were dropped. Nodes before the seventh release ignore these
)

// Table says that a table exists (Live) or was dropped. Epoch counts the drops.
type Table struct {
	_       struct{} `cbor:",toarray"`
	Epoch   uint64
	Live    bool
	Options kv.TableOptions
}

// TableFact is the record that holds, and the options that lost when both sides of a split created
// the table.
type TableFact struct {
	Table
	Rejected []kv.TableOptions
	Shift    StorageChange // zero for a table whose storage was never altered
}

// Handler says what runs for a table of this epoch. Its limits and metering are those that the
// module once had: as long as the module is installed, those of its Plugin are in force; see
// [Facts.AsInstalled].
type Handler struct {
	_          struct{} `cbor:",toarray"`
	TableEpoch uint64
	Plugin     string
	SHA256     string
	Epoch      uint64
	Time       uint64 // unix milliseconds
	Limits     kv.Limits
	Rewriter   int
	Disabled   bool
	ByHand     bool // somebody has disabled it, not the restart intensity
}

// Plugin names an installed module; its bytes are in the KeyModule records.
type Plugin struct {
	_        struct{} `cbor:",toarray"`
	Name     string
	SHA256   string
	Number   int // for people: counts the modules of this name
	Size     int
	Chunks   int
	Time     uint64 // unix milliseconds
	Limits   kv.Limits
	Given    uint64 // when these limits were given: unix milliseconds, or later than those that they replace; 0 when none were
	Rewriter int
	Imports  []string
	Check    []byte // a report in JSON, or nothing
}

// Quarantine forbids one handler on exactly these siblings of a key.
type Quarantine struct {
	_        struct{} `cbor:",toarray"`
	Table    string
	Epoch    uint64
	Key      []byte // any bytes, hence no text
	Siblings string
	Handler  Handler
	Reason   string
	Restart  bool
	Who      string
	Actor    clock.Actor
	Time     uint64 // unix milliseconds
}

// Member is a known member with its current incarnation.
type Member struct {
	_     struct{} `cbor:",toarray"`
	Name  string
	Actor clock.Actor
	HTTP  string
	Route string
}

// FirstRelease is the one whose nodes do not say which they are. They refuse frames and records
// with one field more as a whole, and pass over records of the catalogue and digests of tables
// whose names they do not know.
const FirstRelease kv.Release = 1

// Release says what an incarnation of a member understands. A member without one, or with that of
// another incarnation, is of the first release.
type Release struct {
	_       struct{} `cbor:",toarray"`
	Actor   clock.Actor
	Release kv.Release
}

// Disk says that an incarnation of a member keeps its tables on a disc.
type Disk struct {
	_     struct{} `cbor:",toarray"`
	Actor clock.Actor
}

package catalogue

import (
	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/kv"
)

// The prefix of a catalogue key gives the kind of record. The comments show the rest of the key.
const (
	KeyTable             = "t/" // name
	KeyHandler           = "h/" // table
	KeyShadow            = "w/" // table
	KeyPlugin            = "p/" // name/sha256
	KeyModule            = "m/" // sha256/chunk
	KeyQuarantine        = "q/" // hash of table, epoch, key, siblings and handler
	KeyMember            = "n/" // name
	KeySecret            = "k/" // nothing; the secret that authenticates tokens
	KeyRetirement        = "s/" // actor
	KeyRelease           = "r/" // name; ignored by level 1
	KeyDisk              = "d/" // name; ignored before level 3
	KeyRetirementHorizon = "o/" // nothing; ignored before level 3
	KeyAltered           = "a/" // option/table; ignored before level 4
	KeyTableDirectory    = "c/" // group of voters; ignored before level 6
	KeyRenamed           = "g/" // table; ignored before level 6
	KeyMarker            = "b/" // hash of the marker; ignored before level 10
	KeyPlacement         = "l/" // name; ignored before level 10
)

// Handler records which module resolves conflicts for a table in the epoch TableEpoch. Epoch is
// unrelated to that, and counts the changes of the table's handler. Limits and Rewriter are those
// at activation; while the module is installed, the ones in its Plugin record apply. See
// [Facts.AsInstalled].
type Handler struct {
	_          struct{} `cbor:",toarray"`
	TableEpoch uint64
	Plugin     string
	SHA256     string
	Epoch      uint64
	Time       uint64 // Unix milliseconds
	Limits     kv.Limits
	Rewriter   int
	Disabled   bool
	ByHand     bool // disabled by an operator; see Facts.AsInstalled
	// Merge is the table's merge mode. Empty means kv.MergeSiblings by default. See optional.go.
	Merge kv.MergeMode
	// Config is the handler configuration. See optional.go.
	Config string

	checksWrites bool // see checks.go and optional.go
	removalsWin  bool // see removals.go and optional.go
}

// Plugin describes an installed module. Its bytes are in the KeyModule records.
type Plugin struct {
	_        struct{} `cbor:",toarray"`
	Name     string
	SHA256   string
	Number   int // version number shown to users; counts the modules with this name
	Size     int
	Chunks   int
	Time     uint64 // Unix milliseconds
	Limits   kv.Limits
	Given    uint64 // when Limits were set, in Unix milliseconds but always increasing; 0 if never
	Rewriter int
	Imports  []string
	Check    []byte // check report in JSON, or empty
	// ThreeWay makes kv.MergeThreeWay the default mode of the module's tables. See optional.go.
	ThreeWay bool
	// Standby marks a module that a restore has added to a name that had others, or after which an earlier
	// one was installed again. The name means it only if no other is left. See optional.go.
	Standby bool

	checksWrites bool // see checks.go and optional.go
}

// Quarantine forbids running one handler on one exact set of siblings, because it trapped on them.
type Quarantine struct {
	_        struct{} `cbor:",toarray"`
	Table    string
	Epoch    uint64
	Key      []byte // arbitrary bytes, so not a CBOR text string
	Siblings string
	Handler  Handler
	Reason   string
	Restart  bool
	Who      string
	Actor    clock.Actor
	Time     uint64 // Unix milliseconds
	// EndUser has contributed to the conflict, or is empty. Levels before 15 do not know it; see optional.go.
	EndUser string
}

// Member is a known member and its current actor.
type Member struct {
	_     struct{} `cbor:",toarray"`
	Name  string
	Actor clock.Actor
	HTTP  string
	Route string
}

// FirstRelease is the level whose nodes do not announce their version. They reject any frame or
// record that has an extra field, and ignore catalogue records and table digests whose names they
// do not know.
const FirstRelease kv.Release = 1

// Release records which level an incarnation of a member runs. A member without a record for its
// current actor runs level 1.
type Release struct {
	_       struct{} `cbor:",toarray"`
	Actor   clock.Actor
	Release kv.Release
}

// Disk records that an incarnation of a member stores its tables on disk.
type Disk struct {
	_     struct{} `cbor:",toarray"`
	Actor clock.Actor
}

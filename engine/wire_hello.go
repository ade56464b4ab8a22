package engine

import (
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/kv"
)

// The encoding of a hello.
//
// Older nodes refuse a frame with additional fields, but skip the digest of a table that they do not
// have. So the newer fields of a hello travel as pseudo-tables: digests that follow those of the real
// tables, under names that no table can have. Only this file knows them.

// pseudoPrefix begins the name of every pseudo-table.
const pseudoPrefix = "/"

// The pseudo-tables, in the order in which they are sent. The comments say what Epoch, Clocks and Sum hold.
const (
	pseudoStandalone   = "/alone"   // number of keys
	pseudoHorizon      = "/dropped" // time, 0, origin; one for each origin
	pseudoLag          = "/behind"  // number of actors, their hash
	pseudoOrigin       = "/origin"  // 0, 0, origin; one for each origin
	pseudoLineage      = "/cluster" // 0, 0, origin; one for each origin
	pseudoRestoredFrom = "/backup"  // time of the restore, 0, origin; one for each origin
	pseudoPartialCopy  = "/partial" // nothing
	pseudoMovedToDisk  = "/shifted" // epoch, stamp, hash of the name; one for each table
	pseudoDiskRoom     = "/disk"    // bytes, signed
	pseudoWriteCeiling = "/memory"  // bytes
	pseudoConnected    = "/peers"   // generation, hash
	pseudoLinkPrefix   = "/link/"   // linkState; a member's name follows the prefix
	pseudoPulledChunks = "/pulled"  // number of chunks
	pseudoSitePrefix   = "/site/"   // nothing; the site's name follows the prefix
	pseudoLevel        = "/release" // level, flags, start time; it counts only as the last digest
)

// The flags of pseudoLevel.
const (
	flagHasDisk      = 1 << 0
	flagReliableTime = 1 << 1
	diskStateShift   = 2
	memoryStateShift = 5
	stateMask        = 1<<3 - 1 // each of the two states has three bits
	aheadShift       = 8        // the remaining bits hold ClusterTimeAhead, signed
	aheadUnit        = 250      // milliseconds; a finer unit would change every hello
)

// maxAnnouncedLevel keeps a decoded level from overflowing an int of 32 bits.
const maxAnnouncedLevel = 1 << 30

// helloFrame is a hello as it is sent.
type helloFrame struct {
	_          struct{} `cbor:",toarray"`
	Cluster    string
	Name       string
	Actor      clock.Actor
	Partitions int
	Uptime     uint64
	Ready      bool
	Leaving    bool
	HTTP       string
	Route      string
	Restarts   int
	Rewriter   int
	Sequence   uint64
	Digests    []tableDigest // tables, and then pseudo-tables
}

// helloHash returns the hash by which beats refer to a hello. It is taken of the frame, because it must
// include the pseudo-tables that the receiver does not know.
func (c codec) helloHash(f helloFrame) uint64 { return xxh3.Hash(c.Encode(f.Digests)) }

// frame encodes the hello. It may use the spare capacity of h.Tables.
func (h *hello) frame() helloFrame {
	return helloFrame{
		Cluster: h.Cluster, Name: h.Name, Actor: h.Actor, Partitions: h.Partitions, Uptime: h.Uptime,
		Ready: h.Ready, Leaving: h.Leaving, HTTP: h.HTTP, Route: h.Route, Restarts: h.Restarts,
		Rewriter: h.Rewriter, Sequence: h.Sequence, Digests: h.appendPseudoTables(h.Tables),
	}
}

func (h *hello) appendPseudoTables(out []tableDigest) []tableDigest {
	if h.IsStandalone {
		out = append(out, tableDigest{Table: pseudoStandalone, Epoch: h.NumKeys})
	}
	for _, origin := range h.Horizon.origins {
		out = append(out, tableDigest{Table: pseudoHorizon, Epoch: h.Horizon.time, Sum: origin})
	}
	if h.Lag.missed > 0 {
		out = append(out, tableDigest{Table: pseudoLag, Epoch: h.Lag.missed, Clocks: h.Lag.which})
	}
	out = appendOrigins(out, pseudoOrigin, 0, h.Origins)
	out = appendOrigins(out, pseudoLineage, 0, h.Lineage.Origins)
	out = appendOrigins(out, pseudoRestoredFrom, h.Lineage.RestoredAt, h.Lineage.RestoredFrom)
	if h.HasPartialCopy {
		out = append(out, tableDigest{Table: pseudoPartialCopy})
	}
	for _, t := range h.MovedToDisk {
		out = append(out, tableDigest{Table: pseudoMovedToDisk, Epoch: t.epoch, Clocks: t.stamp, Sum: t.nameHash})
	}
	if h.KnowsDiskRoom {
		out = append(out, tableDigest{Table: pseudoDiskRoom, Epoch: uint64(h.DiskRoom)})
	}
	if h.HasWriteCeiling {
		out = append(out, tableDigest{Table: pseudoWriteCeiling, Epoch: uint64(h.WriteCeiling)})
	}
	if h.MissesMembers {
		out = append(out, tableDigest{Table: pseudoConnected, Epoch: h.Connected.generation, Clocks: h.Connected.hash})
	}
	if states := h.Links.byMember; len(states) > 0 {
		for _, member := range slices.Sorted(maps.Keys(states)) {
			out = append(out, tableDigest{Table: pseudoLinkPrefix + member, Epoch: uint64(states[member])})
		}
	}
	if h.NumPulledChunks != 0 {
		out = append(out, tableDigest{Table: pseudoPulledChunks, Epoch: h.NumPulledChunks})
	}
	if h.Site != "" {
		out = append(out, tableDigest{Table: pseudoSitePrefix + h.Site})
	}
	return append(out, tableDigest{Table: pseudoLevel, Epoch: uint64(h.Level), Clocks: h.flags(), Sum: uint64(h.Began)})
}

func appendOrigins(out []tableDigest, pseudoTable string, unixMilli uint64, origins []uint64) []tableDigest {
	for _, origin := range origins {
		out = append(out, tableDigest{Table: pseudoTable, Epoch: unixMilli, Sum: origin})
	}
	return out
}

func (h *hello) flags() uint64 {
	flags := uint64(h.DiskState)<<diskStateShift | uint64(h.MemoryState)<<memoryStateShift
	if h.HasDisk {
		flags |= flagHasDisk
	}
	if h.HasReliableTime {
		flags |= flagReliableTime | uint64(h.ClusterTimeAhead/aheadUnit)<<aheadShift
	}
	return flags
}

// hello decodes the frame. It ignores the pseudo-tables of later versions. The result shares memory with f.
func (f helloFrame) hello() hello {
	h := hello{
		Cluster: f.Cluster, Name: f.Name, Actor: f.Actor, Partitions: f.Partitions, Uptime: f.Uptime,
		Ready: f.Ready, Leaving: f.Leaving, HTTP: f.HTTP, Route: f.Route, Restarts: f.Restarts,
		Rewriter: f.Rewriter, Sequence: f.Sequence, Level: FirstRelease,
	}
	for i, d := range f.Digests {
		switch {
		case d.Table == pseudoLevel && i == len(f.Digests)-1:
			h.readLevel(d)
		case strings.HasPrefix(d.Table, pseudoPrefix):
			h.readPseudoTable(d)
		case i == len(h.Tables): // only tables so far, which need no copy
			h.Tables = slices.Clip(f.Digests[:i+1])
		default:
			h.Tables = append(h.Tables, d)
		}
	}
	return h
}

func (h *hello) readLevel(d tableDigest) {
	h.Level = kv.Release(min(d.Epoch, maxAnnouncedLevel))
	h.Began = int64(d.Sum)
	flags := d.Clocks
	h.HasDisk = flags&flagHasDisk != 0
	h.HasReliableTime = flags&flagReliableTime != 0
	h.DiskState = diskState(flags >> diskStateShift & stateMask)
	h.MemoryState = memoryState(flags >> memoryStateShift & stateMask)
	h.ClusterTimeAhead = int64(flags) >> aheadShift * aheadUnit
}

func (h *hello) readPseudoTable(d tableDigest) {
	switch d.Table {
	case pseudoStandalone:
		h.IsStandalone, h.NumKeys = true, d.Epoch
	case pseudoHorizon:
		h.Horizon = announcedHorizon{time: d.Epoch, origins: append(h.Horizon.origins, d.Sum)}
	case pseudoLag:
		h.Lag = lag{missed: d.Epoch, which: d.Clocks}
	case pseudoOrigin:
		h.Origins = append(h.Origins, d.Sum)
	case pseudoLineage:
		h.Lineage.Origins = append(h.Lineage.Origins, d.Sum)
	case pseudoRestoredFrom:
		h.Lineage.RestoredFrom, h.Lineage.RestoredAt = append(h.Lineage.RestoredFrom, d.Sum), d.Epoch
	case pseudoPartialCopy:
		h.HasPartialCopy = true
	case pseudoMovedToDisk:
		h.MovedToDisk = append(h.MovedToDisk, moveToDisk{nameHash: d.Sum, epoch: d.Epoch, stamp: d.Clocks})
	case pseudoDiskRoom:
		h.KnowsDiskRoom, h.DiskRoom = true, int64(d.Epoch)
	case pseudoWriteCeiling:
		h.HasWriteCeiling, h.WriteCeiling = true, int64(min(d.Epoch, math.MaxInt64))
	case pseudoConnected:
		h.MissesMembers, h.Connected = true, connectedSet{generation: d.Epoch, hash: d.Clocks}
	case pseudoPulledChunks:
		h.NumPulledChunks = d.Epoch
	default:
		if member, isLink := strings.CutPrefix(d.Table, pseudoLinkPrefix); isLink {
			h.Links.add(member, linkState(d.Epoch))
		} else if site, isSite := strings.CutPrefix(d.Table, pseudoSitePrefix); isSite {
			h.Site = site
		}
	}
}

package catalogue

import (
	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/record"
	"github.com/kvnode/kvnode/engine/replica"
)

// Census is the former name of [TableDirectory].
//
// Deprecated: Use TableDirectory.
type Census = TableDirectory

// Disc is the former name of [Disk].
//
// Deprecated: Use Disk.
type Disc = Disk

// Displaced is the former name of [Renamed].
//
// Deprecated: Use Renamed.
type Displaced = Renamed

// Seal is the former name of [Retirement].
//
// Deprecated: Use Retirement.
type Seal = Retirement

// SealEntry is the former name of [RetirementEntry].
//
// Deprecated: Use RetirementEntry.
type SealEntry = RetirementEntry

// ToldSeal is the former name of [ReportedRetirement].
//
// Deprecated: Use ReportedRetirement.
type ToldSeal = ReportedRetirement

// Shift is the former name of [StorageChange].
//
// Deprecated: Use StorageChange.
type Shift = StorageChange

// Dropped is the former name of [RetirementHorizon].
//
// Deprecated: Use RetirementHorizon.
type Dropped = RetirementHorizon

// KeyCensus is the former name of [KeyTableDirectory].
//
// Deprecated: Use KeyTableDirectory.
const KeyCensus = KeyTableDirectory

// KeyDisc is the former name of [KeyDisk].
//
// Deprecated: Use KeyDisk.
const KeyDisc = KeyDisk

// KeyDisplaced is the former name of [KeyRenamed].
//
// Deprecated: Use KeyRenamed.
const KeyDisplaced = KeyRenamed

// KeySeal is the former name of [KeyRetirement].
//
// Deprecated: Use KeyRetirement.
const KeySeal = KeyRetirement

// KeyDropped is the former name of [KeyRetirementHorizon].
//
// Deprecated: Use KeyRetirementHorizon.
const KeyDropped = KeyRetirementHorizon

// OnDisc is the former name of [OnDisk].
//
// Deprecated: Use OnDisk.
const OnDisc = OnDisk

// ToDisc is the former name of [ToDisk].
//
// Deprecated: Use ToDisk.
const ToDisc = ToDisk

// NewSealEntry is the former name of [NewRetirementEntry].
//
// Deprecated: Use NewRetirementEntry.
func NewSealEntry(id PartitionID, e clock.Entry) RetirementEntry { return NewRetirementEntry(id, e) }

// SealOf is the former name of [RetirementOf].
//
// Deprecated: Use RetirementOf.
func SealOf(c record.Codec, versions []replica.Version) (Retirement, bool) {
	return RetirementOf(c, versions)
}

// ShiftOf is the former name of [StorageChangeOf].
//
// Deprecated: Use StorageChangeOf.
func ShiftOf(c record.Codec, versions []replica.Version) StorageChange {
	return StorageChangeOf(c, versions)
}

// DroppedOf is the former name of [RetirementHorizonOf].
//
// Deprecated: Use RetirementHorizonOf.
func DroppedOf(c record.Codec, versions []replica.Version) uint64 {
	return RetirementHorizonOf(c, versions)
}

// KeyOfShift is the former name of [KeyOfStorageChange].
//
// Deprecated: Use KeyOfStorageChange.
func KeyOfShift(table string) string { return KeyOfStorageChange(table) }

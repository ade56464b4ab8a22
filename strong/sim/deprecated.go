package sim

// CopiedDisc is the former name of [CopiedDisk].
//
// Deprecated: Use CopiedDisk.
const CopiedDisc = CopiedDisk

// HungDisc is the former name of [HungDisk].
//
// Deprecated: Use HungDisk.
const HungDisc = HungDisk

// LostDisc is the former name of [LostDisk].
//
// Deprecated: Use LostDisk.
const LostDisc = LostDisk

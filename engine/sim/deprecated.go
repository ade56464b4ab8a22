package sim

// CountLoner is the former name of [CountStandalone].
//
// Deprecated: Use CountStandalone.
const CountLoner = CountStandalone

// CountLonerFound is the former name of [CountStandaloneFound].
//
// Deprecated: Use CountStandaloneFound.
const CountLonerFound = CountStandaloneFound

// CountLonerWrite is the former name of [CountStandaloneWrite].
//
// Deprecated: Use CountStandaloneWrite.
const CountLonerWrite = CountStandaloneWrite

// CountDiscFull is the former name of [CountDiskFull].
//
// Deprecated: Use CountDiskFull.
const CountDiscFull = CountDiskFull

// CountDiscReplaced is the former name of [CountDiskReplaced].
//
// Deprecated: Use CountDiskReplaced.
const CountDiscReplaced = CountDiskReplaced

// CountMadeAgain is the former name of [CountReissued].
//
// Deprecated: Use CountReissued.
const CountMadeAgain = CountReissued

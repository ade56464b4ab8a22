package changes

// Lasts is the former name of [Retention].
//
// Deprecated: Use Retention.
const Lasts = Retention

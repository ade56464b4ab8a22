package writecheck

import "math"

// defaultMargin is how long a write may have waited since it got the table's time to live, in milliseconds.
const defaultMargin = 60_000

// Expiry has the expiry times around a write, in Unix milliseconds. 0 means never.
type Expiry struct {
	Before, After uint64
	// Default is what a write gets now if it names no time to live.
	Default uint64
	// IsNew says that the key is absent before the write.
	IsNew bool
}

// Chosen returns Write.Expires: the expiry time that the writer has chosen, or 0 if the write keeps the key's or gets the
// table's default. To remove an expiry time is to choose the latest one.
func (e Expiry) Chosen() uint64 {
	isDefault := e.After != 0 && e.Default != 0 && max(e.After, e.Default)-min(e.After, e.Default) <= defaultMargin
	if e.IsNew {
		e.Before = e.Default
	}
	switch {
	case isDefault, e.After == e.Before:
		return 0
	case e.After == 0:
		return math.MaxUint64
	}
	return e.After
}

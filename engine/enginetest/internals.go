package enginetest

import (
	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/changes"
	"github.com/kvnode/kvnode/engine/internal/replica"
)

// InstantOf converts Unix milliseconds to a time of an engine.Sibling.
func InstantOf(unixMilli int64) replica.Instant { return replica.InstantOf(unixMilli) }

// HasTag reports whether a timestamp names the Redis user who has written its version.
func HasTag(t clock.Timestamp) bool { return replica.TagOf(t) != 0 }

// MaxChangedKeys is the number of keys that a table's log of changes keeps.
const MaxChangedKeys = changes.MaxKeys

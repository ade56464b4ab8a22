package caller

import (
	"crypto/rand"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// Save says whether a put is a save, which is an edit of a read of any age; see kv.Save. Its values are
// those of the header Kvnode-Save.
type Save string

// The values of Save.
const (
	NoSave Save = ""
	// FirstSave promises that no earlier attempt can have been applied, because the client has just made the
	// idempotency key.
	FirstSave Save = "first"
	// AnySave may be a repetition.
	AnySave Save = "true"
)

// AbsentContext is the causal context of a save whose client has found the key absent, but got no context
// with that answer, as at a read replica. Other writes refuse it.
const AbsentContext = "absent"

// NoVersionContext is the causal context of a save that names no version, and counts by its base alone. Other writes
// refuse it.
const NoVersionContext = "no-version"

// The idempotency keys that saves make have the form "save.SECONDS.RANDOM", with the Unix time. The clients
// in other languages use the same one. A repetition can then tell the node how far back to look, even days
// later and in another process.
const saveKeyPrefix = "save."

// NewSaveKey returns the idempotency key for a save.
func NewSaveKey(now time.Time) string {
	return fmt.Sprintf("%s%d.%s", saveKeyPrefix, now.Unix(), rand.Text())
}

// TimeOfSaveKey returns when an idempotency key of that form was made.
func TimeOfSaveKey(key string) (_ time.Time, ok bool) {
	rest, hasPrefix := strings.CutPrefix(key, saveKeyPrefix)
	digits, _, hasRandom := strings.Cut(rest, ".")
	seconds, err := strconv.ParseUint(digits, 10, 40)
	return time.Unix(int64(seconds), 0), hasPrefix && hasRandom && err == nil
}

package pluginlimits

import (
	"fmt"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/kv"
)

// CheckedValues is how many of the largest values a check passes in one call: two versions and a base, or three versions.
const CheckedValues = 3

const adviceToRaise = "raise max_value_bytes in the plugin's kvnode.json, then build, check, install and activate it"

// CheckWrite refuses a value above the largest one of a table's handler, with kv.ErrValueTooLarge. A key that is already
// larger may be edited as long as it does not grow. shownBytes returns its present size, and baseBytes is the size
// that the client has read, or 0.
func CheckWrite(key string, bytes, baseBytes, maxBytes int, shownBytes func() int) error {
	if maxBytes == 0 || bytes <= maxBytes {
		return nil
	}
	// Two people shorten a key at once, and the second removes less than the first. A client can claim any base,
	// so that counts only for as much as one accepted write could add.
	if shown := shownBytes(); bytes <= max(shown, min(baseBytes, shown+maxBytes)) {
		return nil
	}
	return reword.As(fmt.Sprintf("value too large: key %.64q would have %d bytes, and the table's handler allows %d: %s",
		key, bytes, maxBytes, adviceToRaise), kv.ErrValueTooLarge)
}

// Oversize returns the error message that replaces a trap on an input whose values have the given largest and total size.
// It returns "" if a check covers such an input.
func Oversize(largest, total, maxBytes int) string {
	switch {
	case maxBytes == 0:
		return ""
	case largest > maxBytes:
		return fmt.Sprintf("a value has %d bytes, and max_value_bytes is %d: %s", largest, maxBytes, adviceToRaise)
	case total > CheckedValues*maxBytes:
		return fmt.Sprintf("the versions have %d bytes, over %d times max_value_bytes, which is %d: %s", total, CheckedValues, maxBytes, adviceToRaise)
	}
	return ""
}

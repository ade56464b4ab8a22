package restorecheck

import (
	"encoding/json"
	"fmt"
	"io"
	"path"
)

// CheckSetAside checks the file in which a node has set aside the writes that a restore did not see, because
// the two were cut off from each other. All nodes agree at the end of each round, so those can only be
// the writes that the clients have made during one round.
func CheckSetAside(file io.Reader) error {
	rounds := map[string]bool{}
	for lines := json.NewDecoder(file); lines.More(); {
		var line struct {
			Key string `json:"key"`
		}
		if err := lines.Decode(&line); err != nil {
			return fmt.Errorf("read the writes that were set aside: %w", err)
		}
		if !isClientKey(line.Key) {
			return fmt.Errorf("%w: key %s was set aside, although no client has written it", ErrViolation, line.Key)
		}
		rounds[path.Dir(line.Key)] = true
	}
	if len(rounds) != 1 {
		return fmt.Errorf("%w: the writes that were set aside are from %d rounds instead of one", ErrViolation, len(rounds))
	}
	return nil
}

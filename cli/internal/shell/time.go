package shell

import (
	"strings"
	"time"

	"github.com/kvnode/kvnode/cli/internal/dates"
	"github.com/kvnode/kvnode/internal/base/format/units"
)

// ParsePastTime parses the value of a flag. It refuses a time without a zone, since the operator's and the server's often differ.
func ParsePastTime(flag, text string, now time.Time) (time.Time, error) {
	text = strings.TrimSpace(text)
	if ago, err := units.ParseDuration(strings.TrimSuffix(text, " ago")); err == nil {
		return now.Add(-ago.Abs()), nil
	}
	at, lacksZone, err := dates.Parser{}.Parse(text)
	switch {
	case err != nil, at.IsZero():
		return at, Usagef("%s %s is not a time such as 2030-01-31T12:00:00Z or '2h ago'", flag, Quoted(text))
	case lacksZone:
		return at, Usagef("%s %s has no time zone: write %s for UTC, or an offset such as +01:00 instead of Z", flag, Quoted(text), at.Format(time.RFC3339))
	case at.After(now.Add(time.Minute)):
		return at, Usagef("%s %s is in the future: check its time zone", flag, Quoted(text))
	}
	return at, nil
}

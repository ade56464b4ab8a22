package cli

import (
	"strconv"
	"strings"

	"github.com/urfave/cli/v2"
)

// jsonKeyHint is for those who write a JSON array where a glob belongs.
const jsonKeyHint = `in a pattern of keys, [...] stands for one of these characters: select JSON keys with --json-key, or write \[ for a bracket`

func looksLikeJSONArray(glob string) bool {
	inner, ok := strings.CutPrefix(glob, "[")
	return ok && strings.HasPrefix(strings.TrimSpace(inner), `"`)
}

// noteSelectionMistake says what may have been meant, where a selection of n keys looks like a habit from
// another tool.
func (sh *shell) noteSelectionMistake(c *cli.Context, n int) {
	glob := c.Args().Get(1)
	_, notNumber := strconv.ParseUint(glob, 10, 64)
	switch {
	case notNumber == nil && c.Bool("count"):
		sh.notef("--count takes no number, so %s is the pattern of keys: --limit %s prints that many", glob, glob)
	case n > 0:
	case notNumber == nil && c.Command.Name == "scan":
		sh.notef("%s is the pattern of keys: a scan begins with no cursor, and pages by --limit and --after", glob)
	case strings.ContainsAny(c.String("prefix"), "*?"):
		sh.notef("--prefix is plain text, in which * and ? stand for themselves")
	}
}

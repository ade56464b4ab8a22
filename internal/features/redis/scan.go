package redis

import (
	"strconv"
	"strings"

	"github.com/kvnode/kvnode/internal/base/format/resp"
)

// ScanOptions are the options of SCAN, HSCAN and SSCAN.
type ScanOptions struct {
	Pattern Pattern
	Count   int
	// Type is nil for any.
	Type []byte
}

// ParseCursor parses a cursor as leniently as Redis does.
func ParseCursor(arg []byte) (uint64, Error) {
	text, isNegative := strings.CutPrefix(string(arg), "-")
	if !isNegative {
		text = strings.TrimPrefix(text, "+")
	}
	n, err := strconv.ParseUint(text, 10, 64)
	switch {
	case err != nil && len(arg) > 0:
		return 0, ErrCursor
	case isNegative:
		return -n, ""
	}
	return n, ""
}

// ParseScanOptions parses the arguments after the cursor.
func ParseScanOptions(args [][]byte, allowsType bool) (o ScanOptions, err Error) {
	for o = (ScanOptions{Pattern: "*", Count: 10}); len(args) > 0 && err == ""; args = args[2:] {
		switch {
		case len(args) == 1:
			return o, ErrSyntax
		case IsWord(args[0], "match"):
			o.Pattern, err = ParsePattern(args[1])
		case IsWord(args[0], "type") && allowsType:
			o.Type = args[1]
		case IsWord(args[0], "count"):
			o.Count, err = parseCount(args[1])
		default:
			return o, ErrSyntax
		}
	}
	return o, err
}

// parseCount lowers a large count, so that a page of the longest keys fits into a reply.
func parseCount(arg []byte) (int, Error) {
	const maxCount = 20_000
	switch n, ok := resp.ParseInt(arg); {
	case !ok:
		return 0, ErrInteger
	case n < 1:
		return 0, ErrSyntax
	default:
		return int(min(n, maxCount)), ""
	}
}

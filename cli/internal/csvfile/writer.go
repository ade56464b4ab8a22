package csvfile

import (
	"regexp"
	"strings"
	"sync"
	"unicode"
)

// AppendLine appends a row, separated by commas and ended by LF. It also quotes a cell that contains another
// common separator, because a spreadsheet chooses its separator by the user's locale.
func AppendLine(line []byte, cells ...string) []byte {
	for i, cell := range cells {
		if i > 0 {
			line = append(line, ',')
		}
		if needsQuotes(cell) || cell == "" && len(cells) == 1 {
			line = appendQuoted(line, cell)
		} else {
			line = append(line, cell...)
		}
	}
	return append(line, '\n')
}

func needsQuotes(cell string) bool {
	for i := range len(cell) {
		switch cell[i] {
		case ',', ';', '\t', '"', '\r', '\n':
			return true
		}
	}
	return len(strings.TrimSpace(cell)) != len(cell)
}

func appendQuoted(line []byte, cell string) []byte {
	line = append(line, '"')
	for i := range len(cell) {
		if line = append(line, cell[i]); cell[i] == '"' {
			line = append(line, '"')
		}
	}
	return append(line, '"')
}

var (
	// plainNumber is a number that a spreadsheet shows and saves with the same digits.
	plainNumber = regexp.MustCompile(`^(0|[1-9]\d{0,10})$`)
	// converted matches what a spreadsheet in some locale turns into a number, a date or a time, if
	// it has a digit.
	converted = sync.OnceValue(func() *regexp.Regexp { //nolint:gochecknoglobals // a constant that is too slow to compile at every start
		return regexp.MustCompile(`(?i)^([\d\s\p{Z}\p{Sc}.,:/%()'+-]|\d(e|t|z|st|nd|rd|th)|\d ?[ap]m?|utc|` +
			`(jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)[a-z]{0,6})+$`)
	})
	constant = regexp.MustCompile(`(?i)^(true|false|#(n/a|name\?|[a-z/0]+!))$`)
)

// Guard puts an apostrophe before a text that a spreadsheet would run as a formula or would change, such
// as =1+1, 007 or 1-2, and before a text that begins with an apostrophe. Unguard reverses it.
func Guard(text string) string {
	if needsGuard(text) {
		return "'" + text
	}
	return text
}

// Unguard removes the apostrophe that Guard has added. One that Guard would not have added stays.
func Unguard(cell string) string {
	if text, ok := strings.CutPrefix(cell, "'"); ok && needsGuard(text) {
		return text
	}
	return cell
}

func needsGuard(text string) bool {
	const longestConverted = 400
	switch bare := strings.TrimFunc(text, unicode.IsSpace); {
	case text == "", isSurelyText(text), plainNumber.MatchString(text):
		return false
	case text[0] == '\t', text[0] == '\r', text[0] == '\n', strings.IndexAny(bare, "=+-@'＝＋－＠") == 0:
		return true
	default:
		return len(bare) <= longestConverted && (constant.MatchString(bare) || strings.ContainsAny(bare, "0123456789") && converted().MatchString(bare))
	}
}

// isSurelyText spares most keys and documents the regular expressions. It reports whether a text begins like no formula,
// number, date or constant.
func isSurelyText(text string) bool {
	// These begin the words that converted and constant have.
	const words = "utc jan feb mar apr may jun jul aug sep oct nov dec tru fal"
	first := text[0]
	if isLetter := 'a' <= first|0x20 && first|0x20 <= 'z'; !isLetter {
		return first == '{' || first == '[' || first == '"'
	}
	start := strings.ToLower(text[:min(len(text), len("utc"))])
	return !strings.Contains(words, start)
}

// signedNumber is what a spreadsheet reads as a number, although it starts like a formula.
var signedNumber = regexp.MustCompile(`^[+-]\d+([.,]\d+)?([eE][+-]?\d+)?$`)

// GuardFormula is [Guard] for formulas only, so that other programs read numbers and dates as they are.
// A formula that follows apostrophes gets another, which lets UnguardFormula restore any text.
func GuardFormula(text string) string {
	if isFormula(strings.TrimLeft(text, "'")) {
		return "'" + text
	}
	return text
}

// UnguardFormula removes the apostrophe that GuardFormula has added.
func UnguardFormula(cell string) string {
	if text, ok := strings.CutPrefix(cell, "'"); ok && isFormula(strings.TrimLeft(text, "'")) {
		return text
	}
	return cell
}

func isFormula(text string) bool {
	if text == "" || isSurelyText(text) {
		return false
	}
	bare := strings.TrimLeftFunc(text, unicode.IsSpace)
	return strings.IndexAny(text, "\t\r\n") == 0 || strings.IndexAny(bare, "=+-@＝＋－＠") == 0 && !signedNumber.MatchString(bare)
}

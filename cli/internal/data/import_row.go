package data

import (
	"encoding/base64"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
	"unicode"

	"github.com/kvnode/kvnode/cli/internal/dates"
	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/kv"
)

// importEntry is one parsed row of an import.
type importEntry struct {
	kv.KV

	// ttl is the row's own time to live, or zero.
	ttl time.Duration
	// line is where the row begins, and size is its approximate size in bytes.
	line, size int
	// isAbsent marks an absent key in the output of 'get', and endsPage the cursor line of 'scan'.
	// Neither stores anything.
	isAbsent, endsPage bool
	// isExpired marks a row whose only effect is to cancel earlier rows with the same key.
	isExpired bool
	// numReplaced counts the earlier unexpired rows of its key that the entry has replaced in its batch.
	numReplaced int
}

// numLiveRows returns for how many unexpired rows of its batch an entry stands.
func (i importEntry) numLiveRows() int {
	if i.isExpired {
		return i.numReplaced
	}
	return i.numReplaced + 1
}

// hasExpired reports whether all values of the entry have expired.
func (i importEntry) hasExpired(now time.Time) bool {
	lasts := func(v kv.Version) bool { return !v.Deleted && (v.Expires.IsZero() || v.Expires.After(now)) }
	if len(i.Siblings) == 0 {
		return !lasts(kv.Version{Expires: i.Expires})
	}
	return !slices.ContainsFunc(i.Siblings, lasts) && slices.ContainsFunc(i.Siblings, func(v kv.Version) bool { return !v.Deleted })
}

// checkSizes applies the node's size limits locally, so that one bad entry does not fail its whole
// batch.
func (i importEntry) checkSizes() error {
	switch {
	case i.isAbsent || i.endsPage:
		return nil
	case i.Key == "" || len(i.Key) > kv.MaxKeyBytes:
		return kv.ErrBadKey
	case len(i.Value) > kv.MaxValueBytes:
		return kv.ErrValueTooLarge
	default:
		return nil
	}
}

// importRow collects the cells of a row, or the fields of a JSON object.
type importRow struct {
	*layout

	// entry keeps the key and value in its Base64 fields, which hold raw bytes.
	entry entryJSON
	ttl   time.Duration
	// maybeExpiry names a column that looks like an expiry. It is an error unless another column
	// sets the expiry.
	maybeExpiry string
	// isBase64 is the column base64. It does not apply to value_base64, which isDecoded marks.
	isBase64, isDecoded bool
}

// set assigns a cell to its role. It may keep a reference to the cell's bytes. An empty cell is
// ignored unless it is a key or a value.
func (r *importRow) set(name string, as role, text []byte) (err error) {
	switch as { //nolint:exhaustive // the others are short texts
	case roleKey, roleKeyBase64:
		err = setBytes(&r.entry.KeyBase64, roleKey, text, as == roleKeyBase64)
	case roleValue, roleValueBase64:
		err = setBytes(&r.entry.ValueBase64, roleValue, text, as == roleValueBase64)
		r.isDecoded = as == roleValueBase64
	default:
		if short := strings.TrimSpace(string(text)); short != "" {
			err = r.setOption(name, as, short)
		}
	}
	if err != nil {
		return fmt.Errorf("%s: %w", shell.Truncate(name), err)
	}
	return nil
}

func setBytes(into *[]byte, what role, text []byte, isBase64 bool) (err error) {
	if *into != nil {
		return fmt.Errorf("give %s or %s_base64, not both", what, what)
	}
	if *into = text; isBase64 {
		if *into, err = base64.StdEncoding.DecodeString(string(text)); err != nil {
			return fmt.Errorf("%s is not base64", shell.Quoted(string(text)))
		}
	}
	return nil
}

func (r *importRow) setOption(name string, as role, text string) (err error) {
	switch as { //nolint:exhaustive // the others mean nothing in a cell
	case roleTTL:
		r.ttl, err = r.parseTTL(name, text)
	case roleExpires:
		r.entry.Expires, err = r.parseDate(name, text)
	case rolePersistent:
		r.entry.Persistent, err = parseYesNo(text)
	case roleTTLMillis: // Only its presence matters: an entry with ttl_ms but without expires is rejected.
		if text != "0" {
			r.entry.TTLMillis = 1
		}
	case roleIsBase64:
		if r.isBase64, err = parseYesNo(text); err != nil {
			err = fmt.Errorf("%w; if the column does not say whether the value is encoded, %s", err, r.columnFlagHint(name, as, "skip"))
		}
	case roleMetadata:
		if text != "{}" {
			err = fmt.Errorf("a key has no metadata: %s to leave it out, or --records to store whole entries", r.columnFlagHint(name, as, "skip"))
		}
	case roleContentType:
		r.entry.Content = &kv.Content{Type: text}
	case roleMaybeExpiry:
		r.maybeExpiry = name
	case roleCondition:
		if text != "false" {
			err = fmt.Errorf("an import writes unconditionally: use 'kvnode txn' for conditions, or add --skip-column %s", shell.QuoteArg(name))
		}
	}
	return err
}

// parseTTL parses a TTL cell. It treats -1, which Redis reports for a key without a TTL, as not
// given.
func (l *layout) parseTTL(name, text string) (time.Duration, error) {
	const earliestUnixTime = 1e9
	text, err := l.withDecimalPoint(text)
	if err != nil {
		return 0, err
	}
	switch seconds, err := strconv.ParseFloat(text, 64); {
	case err == nil && seconds == -1:
		return 0, nil
	case err == nil && seconds >= earliestUnixTime:
		return 0, fmt.Errorf("%s looks like a Unix time rather than a time to live in seconds: if so, %s", shell.Truncate(text), l.columnFlagHint(name, roleTTL, "expires"))
	}
	ttl, err := kv.TTL(text).Duration()
	switch {
	case err == nil:
		return ttl, nil
	case isDate(text, dates.DayFirst), isDate(text, dates.MonthFirst):
		return 0, fmt.Errorf("%s is a date, not a time to live: %s", shell.Quoted(text), l.columnFlagHint(name, roleTTL, "expires"))
	default:
		return 0, fmt.Errorf("%s; if the column means something else, %s", err.Error(), l.columnFlagHint(name, roleTTL, "skip"))
	}
}

// ambiguousTTL matches a time to live whose point may be a thousands separator.
var ambiguousTTL = sync.OnceValue(func() *regexp.Regexp { //nolint:gochecknoglobals // a constant that is too slow to compile at every start
	return regexp.MustCompile(`^([1-9]\d{0,2})\.(\d{3})(\pL*)$`)
})

// withDecimalPoint applies --decimal-mark to the number in a TTL cell. Without that flag, it refuses one
// that a spreadsheet may have written with a thousands separator.
func (l *layout) withDecimalPoint(text string) (string, error) {
	if l.records != nil && l.records.decimalMark != "" {
		digits := strings.TrimRightFunc(text, unicode.IsLetter)
		if number, err := parseNumber(digits, l.records.decimalMark, false); err == nil {
			return number + text[len(digits):], nil
		}
	} else if parts := ambiguousTTL().FindStringSubmatch(text); parts != nil && l.hasSemicolons {
		whole, fraction, unit := parts[1], parts[2], parts[3]
		return "", fmt.Errorf("%s is ambiguous in a file with semicolons: write %s if the point separates thousands, or %s if it starts a fraction",
			shell.Quoted(text), whole+fraction+unit, whole+"."+fraction+"0"+unit)
	}
	return text, nil
}

// columnFlagHint suggests the flag that gives a column another role. The parameter now is its
// current role, and meaning is the new flag's prefix, such as "skip". If a flag already names the
// column, the hint says to replace that flag.
func (l *layout) columnFlagHint(name string, now role, meaning string) string {
	flag := fmt.Sprintf("--%s-column %s", meaning, shell.QuoteArg(name))
	if l.chosen[now] != "" {
		return fmt.Sprintf("use %s instead of --%s-column", flag, now)
	}
	return "add " + flag
}

func isDate(text string, order dates.Order) bool {
	_, _, err := dates.Parser{Order: order}.Parse(text)
	return err == nil
}

// explainDate adds to a date error the flag that would make the text acceptable, if there is one.
func (l *layout) explainDate(name, text string, err error) error {
	if errors.Is(err, dates.ErrOrder) {
		return fmt.Errorf("%s %w; add --date-order dmy or --date-order mdy", shell.Quoted(text), err)
	}
	for _, order := range []dates.Order{dates.DayFirst, dates.MonthFirst} {
		if l.dates.Order != "" && isDate(text, order) {
			return fmt.Errorf("%s does not match --date-order %s: correct the date, or use --date-order %s", shell.Quoted(text), l.dates.Order, order)
		}
	}
	if _, notTTL := kv.TTL(text).Duration(); notTTL == nil {
		return fmt.Errorf("%s %w; if it is a time to live, %s", shell.Quoted(text), err, l.columnFlagHint(name, roleExpires, "ttl"))
	}
	return fmt.Errorf("%s %w", shell.Quoted(text), err)
}

func (l *layout) parseDate(name, text string) (time.Time, error) {
	t, lacksZone, err := l.dates.Parse(text)
	switch {
	case err != nil:
		return t, l.explainDate(name, text, err)
	case lacksZone && l.notesZone:
		l.notesZone = false
		l.notef("dates without a time zone, such as %s, are read as UTC: use --time-zone to change that", shell.Quoted(text))
	}
	return t, nil
}

func parseYesNo(text string) (bool, error) {
	switch strings.ToLower(text) {
	case "true", "yes", "on", "1":
		return true, nil
	case "false", "no", "off", "0":
		return false, nil
	default:
		return false, fmt.Errorf("%s is neither true nor false", shell.Quoted(text))
	}
}

// toEntry validates the row as a whole and converts it.
func (r *importRow) toEntry() (item importEntry, err error) {
	e := &r.entry
	hasOwnExpiry := !e.Expires.IsZero() || e.Persistent
	// In Cloudflare's format, expiration_ttl overrides expiration, so that date cannot replace it.
	mayIgnoreExpiry := r.ttl != 0 || hasOwnExpiry && foldName(r.maybeExpiry) != "expirationttl"
	switch {
	case e.KeyBase64 == nil:
		return item, fmt.Errorf("%s is missing: use --key-column to choose another field", shell.Quoted(r.columnOf(roleKey)))
	case e.ValueBase64 == nil && len(e.Values)+len(e.Siblings) == 0 && e.Content == nil:
		return item, fmt.Errorf("key %s: %s is missing or null: use --value-column to choose another field", shell.Quoted(string(e.KeyBase64)), shell.Quoted(r.columnOf(roleValue)))
	case r.ttl != 0 && hasOwnExpiry:
		return item, fmt.Errorf("%s and expires or persistent both say when the key expires: drop one with --skip-column", r.columnOf(roleTTL))
	case r.maybeExpiry != "" && !mayIgnoreExpiry:
		return item, fmt.Errorf("%s may say when the key expires: add --expires-column %[2]s, --ttl-column %[2]s or --skip-column %[2]s",
			shell.Quoted(r.maybeExpiry), shell.QuoteArg(r.maybeExpiry))
	}
	if err := r.decodeValue(); err != nil {
		return item, err
	}
	if item.KV, err = e.toKV(); err != nil {
		return item, errors.New(shell.TrimBadRequest(err))
	}
	item.ttl = r.ttl
	return item, nil
}

// decodeValue applies the column base64.
func (r *importRow) decodeValue() error {
	encoded := string(r.entry.ValueBase64)
	if !r.isBase64 || r.isDecoded || encoded == "" {
		return nil
	}
	if column := r.columnOf(roleValue); foldName(column) != string(roleValue) {
		return fmt.Errorf(`"base64" is true, but may not describe %s: rename that to "value" to decode it, or add --skip-column base64`, shell.Quoted(column))
	}
	value, err := base64.StdEncoding.DecodeString(encoded)
	if err != nil {
		return fmt.Errorf(`the value %s is not base64, although "base64" is true: correct it, or add --skip-column base64`, shell.Quoted(encoded))
	}
	r.entry.ValueBase64 = value
	return nil
}

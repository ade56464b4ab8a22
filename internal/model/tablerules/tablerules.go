// Package tablerules has the rules that every kind of table applies to names, keys, increments and
// the options of writes, so that all kinds accept the same input and refuse the rest in the same words.
// Package kinds has the rules in which they differ, and those of table options.
package tablerules

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/kvnode/kvnode/internal/base/counter"
	"github.com/kvnode/kvnode/kv"
)

// MaxNameBytes is the maximum length of the name of a table, a plugin or a node.
const MaxNameBytes = 128

// IsName reports whether s has 1 to 128 letters, digits, '-', '_' or '.', and starts with a letter
// or digit.
func IsName(s string) bool {
	if s == "" || len(s) > MaxNameBytes || !isAlphanumeric(s[0]) {
		return false
	}
	for i := range len(s) {
		if !isAlphanumeric(s[i]) && s[i] != '-' && s[i] != '_' && s[i] != '.' {
			return false
		}
	}
	return true
}

func isAlphanumeric(c byte) bool {
	return 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9'
}

// CheckKey returns kv.ErrBadKey for a key that is empty or too long.
func CheckKey(key string) error {
	if key == "" || len(key) > kv.MaxKeyBytes {
		return fmt.Errorf("%w, this one has %d", kv.ErrBadKey, len(key))
	}
	return nil
}

// CheckOneValue returns kv.ErrUnsupported for an item that only a bag accepts.
func CheckOneValue(item kv.KV) error {
	if len(item.Values) > 0 {
		return fmt.Errorf("%w: key %.64q has a list of values, which needs a table with --consistency strong --type bag", kv.ErrUnsupported, item.Key)
	}
	return nil
}

// QuoteGlob returns the key pattern that matches only the given text.
func QuoteGlob(text string) string {
	return strings.NewReplacer(`\`, `\\`, `*`, `\*`, `?`, `\?`, `[`, `\[`).Replace(text)
}

// CheckAck returns kv.ErrBadOption for a level that is set and unknown.
func CheckAck(a kv.AckLevel) error {
	if a != "" && !IsAckLevel(a) {
		return fmt.Errorf("%w: ack %.40q: use %s", kv.ErrBadOption, a, AckNames)
	}
	return nil
}

// AckNames lists the acknowledgement levels, for error messages.
const AckNames = "local, one, quorum, all or remote"

// IsAckLevel reports whether a is one of the acknowledgement levels.
func IsAckLevel(a kv.AckLevel) bool { return a == kv.AckRemote || slices.Contains(kv.AckLevels(), a) }

// CheckStorage returns kv.ErrBadOption for a storage that is set and unknown. It expects the
// canonical spelling.
func CheckStorage(s kv.Storage) error {
	if s != "" && s != kv.InMemory && s != kv.OnDisk {
		return fmt.Errorf("%w: storage %.40q: use memory or disk", kv.ErrBadOption, s)
	}
	return nil
}

// CheckTTL returns kv.ErrBadTTL for a write's time to live that is set and out of range.
func CheckTTL(ttl *time.Duration) error {
	if ttl != nil && *ttl != kv.Forever && (*ttl < kv.MinTTL || *ttl > kv.MaxTTL) {
		return fmt.Errorf("%w, not %v", kv.ErrBadTTL, *ttl)
	}
	return nil
}

// Add returns the result of an increment, or counter.ErrRange if it does not fit in 64 bits.
func Add(n, by int64) (int64, error) {
	if sum := n + by; sum < n == (by < 0) {
		return sum, nil
	}
	return 0, fmt.Errorf("%d and %d: %w", n, by, counter.ErrRange)
}

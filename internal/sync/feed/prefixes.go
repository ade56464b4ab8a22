package feed

// The prefixes that a device follows.

import (
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/kvnode/kvnode/internal/base/format/varfield"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
)

// Limits of the prefixes of one device: their number, and their total size.
const maxPrefixes, maxPrefixesBytes = 2048, 128 << 10

// CheckPrefixes returns an error that wraps kv.ErrBadKey unless a device can follow all the prefixes.
func CheckPrefixes(prefixes []string) error {
	bytes := 0
	for _, prefix := range prefixes {
		if len(prefix) > kv.MaxKeyBytes || !utf8.ValidString(prefix) { // announcements are JSON
			return fmt.Errorf("%w: prefix %.64q: give up to 1024 bytes of UTF-8", kv.ErrBadKey, prefix)
		}
		bytes += len(prefix)
	}
	if len(prefixes) > maxPrefixes || bytes > maxPrefixesBytes {
		return fmt.Errorf("%w: a device follows at most %d prefixes with 128 KiB in all: follow fewer or shorter ones", kv.ErrBadKey, maxPrefixes)
	}
	return nil
}

// KeysWith returns the keys that have any of the prefixes.
func KeysWith(prefixes ...string) (keys access.Keys) {
	for _, prefix := range slices.Sorted(slices.Values(prefixes)) {
		if prefix == "" {
			return access.Keys{All: true}
		}
		if n := len(keys.Prefixes); n == 0 || !strings.HasPrefix(prefix, keys.Prefixes[n-1]) {
			keys.Prefixes = append(keys.Prefixes, prefix)
		}
	}
	return keys
}

// PrefixesOf is the inverse of KeysWith. Do not modify the result.
func PrefixesOf(keys access.Keys) []string {
	if keys.All {
		return []string{""}
	}
	return keys.Prefixes
}

// Intersect returns the keys that are in both sets.
func Intersect(x, y access.Keys) (both access.Keys) {
	if x.All && y.All {
		return x
	}
	for a, b := PrefixesOf(x), PrefixesOf(y); len(a) > 0 && len(b) > 0; {
		if a[0] > b[0] {
			a, b = b, a
		}
		if !strings.HasPrefix(b[0], a[0]) {
			a = a[1:]
			continue
		}
		both.Prefixes = append(both.Prefixes, b[0])
		b = b[1:]
	}
	return both
}

func appendKeys(b []byte, keys access.Keys) []byte {
	return appendList(b, PrefixesOf(keys), varfield.AppendText)
}

func (p *parser) keys() *access.Keys { return new(KeysWith(parseList(p, p.Text)...)) }

// appendPrefixes appends what a request of PrefixesVersion has at its end.
func (r Request) appendPrefixes(b []byte) []byte {
	b = appendKeys(b, *r.Followed)
	for _, c := range r.Copies {
		b = appendFlags(b, c.Keys != nil)
		if c.Keys != nil {
			b = appendKeys(b, *c.Keys)
		}
	}
	return b
}

func (p *parser) prefixes(r *Request) {
	r.Followed = p.keys()
	for i := range r.Copies {
		var hasKeys bool
		p.flags(&hasKeys)
		if hasKeys {
			r.Copies[i].Keys = p.keys()
		}
	}
}

// HasKey is keys.Has by binary search, since a member of spaces may have a thousand prefixes. They must be in the form that
// KeysWith gives them.
func HasKey(keys access.Keys, key string) bool {
	i, isEqual := slices.BinarySearch(keys.Prefixes, key)
	isUnderPrevious := i > 0 && strings.HasPrefix(key, keys.Prefixes[i-1])
	return keys.All || isEqual || isUnderPrevious
}

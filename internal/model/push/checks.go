package push

import (
	"encoding/base64"
	"fmt"
	"strconv"
	"strings"
)

// MaxSources and MaxSeen limit those lists of one write.
const (
	MaxSources = 16
	MaxSeen    = 16
)

const (
	repeatedWord = "repeated"
	resentWord   = "resent"
	afterPrefix  = "after="
	seenPrefix   = "seen="
)

// Checks asks a core to refuse a write in cases that the write itself does not show. They follow its context, each after
// a space. The words are:
//
//   - "repeated": an earlier attempt got no answer. The write is blocked as diverged if a recovered entry or a reader's
//     edit may include it.
//   - TIME:KEY: the value was moved from this key, in base64, where it had this creation time. The write is blocked as
//     erased if that value is, and as conflict if it creates a key that exists.
//   - "resent": the write was delivered, and the cluster has lost it.
//   - after=CONTEXT: the answer to the oldest kept write of the key had this context. The write waits if that is lost.
//   - seen=CONTEXT: the write names no version, but its base has the edits of others that the value with this context has.
//     It is "absent" if the base has none. That refuses nothing, and tells whose edits a removal discards unseen.
type Checks struct {
	// IsRepeated says that an earlier attempt may have been applied.
	IsRepeated bool
	// Sources are the keys from which moves have brought the value.
	Sources []Source
	// IsResent and After are for kept writes; see the package comment.
	IsResent bool
	After    string
	// Seen has contexts.
	Seen []string
}

// Source is a key of the write's table, and the creation time of the value that was read there.
type Source struct {
	Key     string
	Created int64
}

// Suffix returns what follows the context.
func (c Checks) Suffix() string {
	var b []byte
	if c.IsRepeated {
		b = append(b, " "+repeatedWord...)
	}
	if c.IsResent {
		b = append(b, " "+resentWord...)
	}
	if c.After != "" {
		b = append(b, " "+afterPrefix+c.After...)
	}
	for _, s := range c.Sources[:min(len(c.Sources), MaxSources)] {
		b = fmt.Appendf(b, " %d:%s", s.Created, base64.StdEncoding.EncodeToString([]byte(s.Key)))
	}
	for _, context := range c.Seen[:min(len(c.Seen), MaxSeen)] {
		b = append(b, " "+seenPrefix+context...)
	}
	return string(b)
}

// CutChecks separates a context from its checks. It ignores those that it does not know.
func CutChecks(sent string) (context string, c Checks) {
	context, suffix, _ := strings.Cut(sent, " ")
	for word := range strings.FieldsSeq(suffix) {
		c.IsRepeated = c.IsRepeated || word == repeatedWord
		c.IsResent = c.IsResent || word == resentWord
		if after, ok := strings.CutPrefix(word, afterPrefix); ok {
			c.After = after
		}
		if seen, ok := strings.CutPrefix(word, seenPrefix); ok && len(c.Seen) < MaxSeen {
			c.Seen = append(c.Seen, seen)
		}
		digits, encoded, _ := strings.Cut(word, ":")
		created, badTime := strconv.ParseInt(digits, 10, 64)
		key, badKey := base64.StdEncoding.DecodeString(encoded)
		if isSource := badTime == nil && badKey == nil; isSource && len(c.Sources) < MaxSources {
			c.Sources = append(c.Sources, Source{Key: string(key), Created: created})
		}
	}
	return context, c
}

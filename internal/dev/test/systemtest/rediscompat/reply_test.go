package rediscompat_test

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// toleranceSeconds applies to times. It is longer than any connection lives; see testTimeout.
const toleranceSeconds = 300

// reply is a scalar, or the type of an aggregate with its elements.
type reply struct {
	text     string
	elements []reply
}

func (r *reply) String() string {
	if r.elements == nil {
		return r.text
	}
	var shown []string
	for _, e := range r.elements {
		shown = append(shown, e.String())
	}
	return r.text + "[" + strings.Join(shown, " ") + "]"
}

// normalize sorts what has no order, and marks times as approximate.
func (r *reply) normalize(command string) {
	switch command {
	case "KEYS", "HKEYS", "HVALS", "SMEMBERS", "SUNION", "SINTER", "SDIFF", "SPOP", "SRANDMEMBER":
		r.sortInGroupsOf(1)
	case "HGETALL", "CONFIG":
		r.sortInGroupsOf(2)
	case "HRANDFIELD":
		slices.SortFunc(r.elements, func(a, b reply) int { return strings.Compare(a.String(), b.String()) })
	case "SCAN", "SSCAN":
		r.normalizeElements("KEYS")
	case "HSCAN":
		r.normalizeElements("HGETALL")
	case "TTL", "EXPIRETIME":
		r.markAsTime(1)
	case "PTTL", "PEXPIRETIME":
		r.markAsTime(1000)
	}
}

func (r *reply) normalizeElements(command string) {
	for i := range r.elements {
		r.elements[i].normalize(command)
	}
}

func (r *reply) sortInGroupsOf(n int) {
	groups := slices.SortedFunc(slices.Chunk(r.elements, n), func(a, b []reply) int { return strings.Compare(a[0].text, b[0].text) })
	copy(r.elements, slices.Concat(groups...))
}

func (r *reply) markAsTime(perSecond int64) {
	if n, err := strconv.ParseInt(r.text, 10, 64); err == nil && n > 0 {
		r.text = fmt.Sprintf("about %d s", (n+perSecond/2)/perSecond)
	}
}

// matches compares a reply with the expected one, in which ... stands for any text.
func matches(want, got string) bool {
	if want == got {
		return true
	}
	times := regexp.MustCompile(`about (\d+) s`)
	pattern := strings.ReplaceAll(times.ReplaceAllString(regexp.QuoteMeta(want), times.String()), `\.\.\.`, ".*")
	isMatch, _ := regexp.MatchString("^"+pattern+"$", got) // it fails for invalid UTF-8, which must be equal
	return isMatch && slices.EqualFunc(times.FindAllStringSubmatch(want, -1), times.FindAllStringSubmatch(got, -1), func(a, b []string) bool {
		x, _ := strconv.ParseInt(a[1], 10, 64)
		y, _ := strconv.ParseInt(b[1], 10, 64)
		return max(x-y, y-x) <= toleranceSeconds
	})
}

// toRESP2 returns what a reply in RESP3 is in RESP2.
func toRESP2(command, reply string) string {
	if command == "EXEC" && reply == "null" {
		return "nil-array"
	}
	if command == "HRANDFIELD" && strings.HasPrefix(reply, "[[") { // the pairs are not nested
		return "[" + strings.Join(slices.Sorted(strings.FieldsSeq(strings.NewReplacer("[", "", "]", "").Replace(reply))), " ") + "]"
	}
	return strings.NewReplacer("null", "nil", "map[", "[", "set[", "[", "push[", "[", `text"txt:`, `"`).Replace(reply)
}

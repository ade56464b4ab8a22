package userlimit

import (
	"regexp"
	"slices"
	"strings"
	"sync"
)

// What an end user is told. A refusal may come from any part of a node, from another member, or as the text in
// the answer to a push. So this file works on the text, which is all that those have in common.

// NoRoom is in the refusal of a write for which the node has no room, although it is within the user's limits.
const NoRoom = "the service is short of space"

var (
	// quoted matches a key or a value in a message. Users choose those, so they say nothing about the message.
	quoted = regexp.MustCompile(`"(?:[^"\\]|\\.)*"`)
	// forOperators matches commands, flags, and the other steps that only an operator can take.
	forOperators = regexp.MustCompile(`'kvnode |(^|[ (])--[a-z]|\b(drop a table|free (disk )?space|forget (it|them)|bring (it|the absent members) back|` +
		`upgrade (it|them)|start (one|them|a node)|add a node|raise the limit|node's log|if a member is down)\b`)
	remark    = regexp.MustCompile(` \([^()]*\)`)
	condition = regexp.MustCompile(`^(only )?if [^,]*, $`)
	separator = regexp.MustCompile(`[:;.] |, (or |and )?|$`)
)

// maskQuoted returns a text of the same length, in which no pattern matches what was quoted.
func maskQuoted(message string) string {
	return quoted.ReplaceAllStringFunc(message, func(s string) string { return strings.Repeat("_", len(s)) })
}

// WithoutOperatorAdvice removes the remarks and clauses of a message that tell an operator what to do. The first
// clause names the error, and always stays.
func WithoutOperatorAdvice(message string) string {
	masked := maskQuoted(message)
	if !forOperators.MatchString(masked) {
		return message
	}
	for _, at := range slices.Backward(remark.FindAllStringIndex(masked, -1)) {
		if forOperators.MatchString(masked[at[0]:at[1]]) {
			message, masked = message[:at[0]]+message[at[1]:], masked[:at[0]]+masked[at[1]:]
		}
	}
	var out strings.Builder
	start, lead := 0, ""
	for _, at := range separator.FindAllStringIndex(masked, -1) {
		if start > 0 && condition.MatchString(masked[start:at[1]]) {
			continue // "if it is X, run Y" stays or goes as a whole
		}
		isKept := start == 0 || !forOperators.MatchString(masked[start:at[0]])
		if isKept {
			out.WriteString(lead + message[start:at[0]])
		}
		// "cause: run X, or discard it" keeps its colon, and becomes "cause: discard it".
		if isKept || strings.HasPrefix(lead, ",") {
			lead = message[at[0]:at[1]]
		}
		start = at[1]
	}
	return out.String()
}

// limitPhrases returns the name of each limit, and what its refusals say.
func limitPhrases() [][2]string {
	return [][2]string{
		{"requests_per_second", "(requests_per_second"},
		{"streams", "(streams"},
		{"new_devices_per_day", "(new_devices_per_day"},
		{"cpu_percent", "(cpu_percent"},
		{"value_bytes", "(value_bytes"},
		{"stored_bytes", "(stored_bytes"},
		{"content_value_bytes", "(content_value_bytes"},
		{"content_stored_bytes", "(content_stored_bytes"},
		{"held_bytes", "(held_bytes"},
		{"content_held_bytes", "(content_held_bytes"},
		{"spaces", "(spaces)"},
		{"deleted_spaces", "(deleted_spaces)"},
		{"memberships", "(memberships)"},
		{"space_members", "(space_members)"},
		{"space_invitations", "(space_invitations)"},
		{"shares_per_day", "(shares_per_day)"},
		{"space_bytes", "(space_bytes)"},
		{"content_space_bytes", "(content_space_bytes)"},
		{"new_accounts", "(new_accounts)"},
		{"in_progress", "this user's requests in progress"},
		{"receipts", "too many receipts"},
		{"room", NoRoom},
	}
}

// Refusals counts the refusals of end users by limit. The zero Refusals is ready, and safe for concurrent use.
type Refusals struct {
	mu     sync.Mutex
	counts map[string]uint64
}

// Count counts a message if it names a limit.
func (r *Refusals) Count(message string) {
	masked, phrases := maskQuoted(message), limitPhrases()
	i := slices.IndexFunc(phrases, func(p [2]string) bool { return strings.Contains(masked, p[1]) })
	if i < 0 {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.counts == nil {
		r.counts = map[string]uint64{}
	}
	r.counts[phrases[i][0]]++
}

// ByLimit returns the count of every limit.
func (r *Refusals) ByLimit() map[string]uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	counts := map[string]uint64{}
	for _, p := range limitPhrases() {
		counts[p[0]] = r.counts[p[0]]
	}
	return counts
}

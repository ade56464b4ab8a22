// Package spelling finds the name that a person probably meant.
package spelling

import "strings"

// A name is suggested if it differs by at most maxTypos edits, and by at most about one edit per
// lettersPerTypo letters.
const (
	maxTypos       = 2
	lettersPerTypo = 3
)

// Nearest returns the name closest to given, ignoring case, or "" if none is close enough.
func Nearest(names []string, given string) string {
	best, guess := maxTypos+1, ""
	for _, name := range names {
		allowed := (max(len(given), len(name)) + 1) / lettersPerTypo
		if d := distance(strings.ToLower(given), strings.ToLower(name)); d < best && d <= allowed {
			best, guess = d, name
		}
	}
	return guess
}

// IsOneTypoAway reports whether two names differ by exactly one edit.
func IsOneTypoAway(a, b string) bool { return distance(a, b) == 1 }

// distance returns the optimal string alignment distance: the number of insertions, deletions,
// substitutions and transpositions of bytes that turn a into b. If one is much longer than the other,
// it returns that one's length without computing that.
func distance(a, b string) int {
	if longer := max(len(a), len(b)); longer > min(len(a), len(b))+maxTypos {
		return longer
	}
	beforeLast, last, row := make([]int, len(b)+1), make([]int, len(b)+1), make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		beforeLast, last, row = last, row, beforeLast
		row[0] = i + 1
		for j := range len(b) {
			cost := last[j]
			if a[i] != b[j] {
				cost++
			}
			row[j+1] = min(cost, last[j+1]+1, row[j]+1)
			if i > 0 && j > 0 && a[i] == b[j-1] && a[i-1] == b[j] {
				row[j+1] = min(row[j+1], beforeLast[j-1]+1)
			}
		}
	}
	return row[len(b)]
}

package main

import (
	"os"
	"strings"
	"testing"
)

func TestCases(t *testing.T) {
	for line := range strings.Lines(string(must(os.ReadFile("cases.txt")))) {
		c := strings.Split(strings.TrimSpace(line), " | ")
		if got := uses[c[0]](c[1]); got != c[2] {
			t.Errorf("%q: got %s", c, got)
		}
	}
}

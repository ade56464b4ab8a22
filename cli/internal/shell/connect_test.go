package shell

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestShortAddressesAreExpandedAndURLsAreNot(t *testing.T) {
	t.Parallel()
	for given, want := range map[string]string{
		"localhost":           "localhost:7070",
		"db1.example.com":     "db1.example.com:7070",
		"10.0.0.7":            "10.0.0.7:7070",
		"::1":                 "[::1]:7070",
		"[::1]":               "[::1]:7070",
		"7071":                "localhost:7071",
		":7071":               "localhost:7071",
		"localhost:7071":      "localhost:7071",
		"[::1]:7071":          "[::1]:7071",
		"http://localhost":    "http://localhost",
		"https://kv.test/a":   "https://kv.test/a",
		"localhost/somewhere": "localhost/somewhere",
		"":                    "",
	} {
		require.Equal(t, want, fullAddr(given), given)
	}
}

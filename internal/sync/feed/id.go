package feed

// The ID of a feed is a random text, a dot, and a hash of its core's name. So a node behind a load balancer can forward
// a request to the core that serves its feed, and the ID tells an end user nothing about the members.

import (
	"crypto/rand"
	"strconv"
	"strings"

	"github.com/zeebo/xxh3"
)

// NewID returns the ID for a new feed of a core.
func NewID(core string) string { return rand.Text() + suffixOf(core) }

// NamesCore reports whether an ID has the form that NewID gives it.
func NamesCore(id string) bool { return strings.Contains(id, ".") }

// IsServedBy reports whether an ID is that of one of a core's feeds.
func IsServedBy(id, core string) bool { return strings.HasSuffix(id, suffixOf(core)) }

func suffixOf(core string) string { return "." + strconv.FormatUint(xxh3.HashString(core), 36) }

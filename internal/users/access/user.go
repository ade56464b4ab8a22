package access

import (
	"errors"
	"fmt"
	"path"
	"regexp"

	"github.com/goccy/go-yaml"
)

// User is one entry of a File.
type User struct {
	Name string `yaml:"name"`
	// Password is a result of HashPassword, or empty. Tokens are hashes from NewToken.
	Password string   `yaml:"password,omitempty"`
	Tokens   []string `yaml:"tokens,omitempty"`
	// Certificate allows login with a client certificate whose common name is the user's name.
	Certificate bool `yaml:"certificate,omitempty"`
	// Read, Write and Admin are the patterns of the tables on which the user has that role. In Read
	// and Write, PATTERN:PREFIX grants the role only on the keys with that prefix; see [OnKeys].
	Read  []string `yaml:"read,omitempty"`
	Write []string `yaml:"write,omitempty"`
	Admin []string `yaml:"admin,omitempty"`
	// Metrics lets the user see a node's metrics without access to any data.
	Metrics bool `yaml:"metrics,omitempty"`
	// RequestsPerSecond is the user's rate limit at each node. Zero means that of the File.
	RequestsPerSecond uint32 `yaml:"requests_per_second,omitempty"`

	// comments holds the YAML comments inside the entry, by path relative to it.
	comments yaml.CommentMap
}

// Patterns returns a pointer to the user's patterns for a role, which must be one of Roles.
func (u *User) Patterns(role Role) *[]string {
	return [...]*[]string{&u.Read, &u.Write, &u.Admin}[role-Read]
}

// isAdmin reports whether the user can log in and has the admin role on all tables.
func (u *User) isAdmin() bool {
	return u.has(Admin, isAll) && (u.Password != "" || len(u.Tokens) > 0 || u.Certificate)
}

// The lengths are checked separately, because counted repetitions are slow to compile, and every
// command would pay for that when it starts.
const maxNameBytes, maxPatternBytes = 64, 256

var (
	nameForm    = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._@-]*$`)
	patternForm = regexp.MustCompile(`^[A-Za-z0-9._*?\[\]^-]+$`)
)

// CheckName returns an error if name is not a valid user name.
func CheckName(name string) error {
	if len(name) > maxNameBytes || !nameForm.MatchString(name) {
		return errors.New("bad user name: use 1 to 64 letters, digits, '-', '_', '.' or '@', starting with a letter or digit")
	}
	return nil
}

// CheckPattern returns an error if pattern is not a valid glob over table names.
func CheckPattern(pattern string) error {
	if _, err := path.Match(pattern, ""); err != nil || len(pattern) > maxPatternBytes || !patternForm.MatchString(pattern) {
		return fmt.Errorf("bad pattern %.64q: use the name of a table, with '*', '?' or '[a-z]' for parts of it", pattern)
	}
	return nil
}

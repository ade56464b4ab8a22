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
	// Password is what HashPassword has returned, empty for none; Tokens are hashes of NewToken.
	Password string   `yaml:"password,omitempty"`
	Tokens   []string `yaml:"tokens,omitempty"`
	// Certificate lets a client in whose certificate has the user's name.
	Certificate bool `yaml:"certificate,omitempty"`
	// Read, Write and Admin are the patterns of the tables on which the user has that role.
	Read  []string `yaml:"read,omitempty"`
	Write []string `yaml:"write,omitempty"`
	Admin []string `yaml:"admin,omitempty"`
	// Metrics lets the user see a node's metrics without a right to any data.
	Metrics bool `yaml:"metrics,omitempty"`
	// RequestsPerSecond bounds the user at each node; 0 means the bound of the File.
	RequestsPerSecond uint32 `yaml:"requests_per_second,omitempty"`

	// comments are those within the entry, by their paths from it.
	comments yaml.CommentMap
}

// Patterns returns the user's list for one of Roles.
func (u *User) Patterns(role Role) *[]string {
	return [...]*[]string{&u.Read, &u.Write, &u.Admin}[role-Read]
}

// isAdmin reports whether the user can log in, and may do everything then.
func (u *User) isAdmin() bool {
	return u.has(Admin, isAll) && (u.Password != "" || len(u.Tokens) > 0 || u.Certificate)
}

var (
	nameForm    = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._@-]{0,63}$`)
	patternForm = regexp.MustCompile(`^[A-Za-z0-9._*?\[\]^-]{1,256}$`)
)

// CheckName refuses what cannot be the name of a user.
func CheckName(name string) error {
	if !nameForm.MatchString(name) {
		return errors.New("bad user name: use 1 to 64 letters, digits, '-', '_', '.' or '@', starting with a letter or digit")
	}
	return nil
}

// CheckPattern refuses what is no glob over the names of tables.
func CheckPattern(pattern string) error {
	if _, err := path.Match(pattern, ""); err != nil || !patternForm.MatchString(pattern) {
		return fmt.Errorf("bad pattern %.64q: use the name of a table, with '*', '?' or '[a-z]' for parts of it", pattern)
	}
	return nil
}

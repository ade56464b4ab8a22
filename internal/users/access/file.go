package access

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/goccy/go-yaml"
)

// MaxFileBytes is the maximum size of a users file, enough for about five thousand users.
const MaxFileBytes = 1 << 20

var errNoAdmin = errors.New("there has to be an admin: a user who can log in and has the role admin on all tables, as 'kvnode user add NAME --admin \"*\"' makes one")

// File is the contents of a users file.
type File struct {
	// RequestsPerSecond is the default rate limit for each user at each node. Zero means no limit.
	RequestsPerSecond uint32  `yaml:"requests_per_second,omitempty"`
	Users             []*User `yaml:"users"`
	// Issuers are the identity providers whose tokens log end users in.
	Issuers []*Issuer `yaml:"issuers,omitempty"`

	// comments holds the YAML comments that belong to no user or issuer, by path.
	comments yaml.CommentMap
}

// ReadFile reads and parses a users file; see [Parse].
func ReadFile(path string) (*File, error) {
	in, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("read users: %w", err)
	}
	raw, err := io.ReadAll(io.LimitReader(in, MaxFileBytes+1))
	if err := errors.Join(err, in.Close()); err != nil {
		return nil, fmt.Errorf("read users: %w", err)
	}
	f, err := Parse(raw)
	if err != nil {
		return nil, fmt.Errorf("users in %s: %w", path, err)
	}
	return f, nil
}

// User returns the user with the given name, or nil.
func (f *File) User(name string) *User {
	if i := slices.IndexFunc(f.Users, func(u *User) bool { return u.Name == name }); i >= 0 {
		return f.Users[i]
	}
	return nil
}

// Encode returns the file as YAML, preserving the comments that were parsed. It refuses a file that
// Open would refuse.
func (f *File) Encode() ([]byte, error) {
	if !f.hasAdmin() {
		return nil, errNoAdmin
	}
	if err := f.checkIssuers(); err != nil {
		return nil, err
	}
	// By default the encoder writes the pattern "?" without quotes, which YAML would read differently.
	quoted := yaml.CustomMarshaler(func(text string) ([]byte, error) { return fmt.Appendf(nil, "%q", text), nil })
	raw, err := yaml.MarshalWithOptions(f.toYAML(), quoted, yaml.IndentSequence(true), yaml.WithComment(f.gatherComments()))
	if err != nil {
		return nil, fmt.Errorf("encode users: %w", err)
	}
	again, err := Parse(raw)
	if err != nil {
		return nil, fmt.Errorf("encode users: %w", err)
	}
	if again.Fingerprint() != f.Fingerprint() {
		return nil, errors.New("encode users: they would be read differently; change the file in an editor")
	}
	return raw, nil
}

// Fingerprint returns a hash that is equal for files that differ only in layout, comments and
// order. It does not help to guess a password, because the salts are part of its input.
func (f *File) Fingerprint() string {
	lines := make([]string, len(f.Users))
	for i, u := range f.Users {
		lines[i] = fmt.Sprintf("%q %q %q %t %q %q %q %t %d", u.Name, u.Password, sortedSet(u.Tokens), u.Certificate,
			sortedSet(u.Read), sortedSet(u.Write), sortedSet(u.Admin), u.Metrics, f.RateOf(u))
	}
	for _, i := range f.Issuers {
		lines = append(lines, i.fingerprintLines()...)
	}
	sum := sha256.Sum256([]byte(strings.Join(sortedSet(lines), "\n")))
	return hex.EncodeToString(sum[:8])
}

// fingerprintLines returns the issuer's part of File.Fingerprint.
func (i *Issuer) fingerprintLines() (lines []string) {
	l := i.Limits.withDefaults()
	lines = append(lines, fmt.Sprintf("issuer %q %q %q %q %q %q %q {%d %d %d %d %s %s %s %s}", i.Name, i.Issuer, strings.Join(sortedSet(i.Audiences), "\n"), i.Keys, i.Secret,
		sortedSet(i.Read), sortedSet(i.Write), l.RequestsPerSecond, l.Streams, l.NewDevicesPerDay, l.CPUPercent,
		l.ValueBytes, l.StoredBytes, l.ContentValueBytes, l.ContentStoredBytes))
	if i.Spaces != "" {
		lines = append(lines, fmt.Sprintf("spaces %q %q %q %q %v %d %d", i.Name, i.Spaces, sortedSet(i.Shared), sortedSet(i.Authored),
			i.spacesConfig().Limits, l.SpaceBytes, l.ContentSpaceBytes))
	}
	if p := i.policy; p.NewAccounts.HasFixedShare() || p.NewAccounts.Age > 0 || len(p.Tables)+len(p.Blocked) > 0 {
		age := p.NewAccounts.Age
		if p.NewAccounts.HasFixedShare() { // other files must have the same fingerprint as in 0.4.0
			age = p.NewAccounts.Period()
		}
		lines = append(lines, fmt.Sprintf("signup %q %d %d %v %q", i.Name, p.NewAccounts.Percent, age, p.Tables, sortedSet(p.Blocked)))
	}
	if len(i.Held) > 0 {
		lines = append(lines, fmt.Sprintf("held %q %q %q %d %d", i.Name, sortedSet(i.Held), sortedSet(i.HeldWith), l.HeldBytes, l.ContentHeldBytes))
	}
	if len(i.Require) > 0 {
		lines = append(lines, fmt.Sprintf("require %q %q", i.Name, sortedSet(i.Require)))
	}
	if i.AudienceClaim != "" || i.RefuseBoundTokens { // other files must have the same fingerprint as in 0.4.0
		lines = append(lines, fmt.Sprintf("tokens %q %q %t", i.Name, i.AudienceClaim, i.RefuseBoundTokens))
	}
	return lines
}

func sortedSet(list []string) []string { return slices.Compact(slices.Sorted(slices.Values(list))) }

// RateOf returns how many requests per second the user may send to each node. Zero means no limit.
func (f *File) RateOf(u *User) uint32 { return cmp.Or(u.RequestsPerSecond, f.RequestsPerSecond) }

func (f *File) hasAdmin() bool { return slices.ContainsFunc(f.Users, (*User).isAdmin) }

// entryComments returns where each user and issuer keeps its comments, by the YAML path of its entry.
func (f *File) entryComments() map[string]yaml.CommentMap {
	entries := map[string]yaml.CommentMap{}
	for i, u := range f.Users {
		entries[fmt.Sprintf("$.users[%d]", i)] = u.comments
	}
	for n, i := range f.Issuers {
		entries[fmt.Sprintf("$.issuers[%d]", n)] = i.comments
	}
	return entries
}

// distributeComments attaches comments to their users and issuers, so that they stay in place when
// others are added or removed.
func (f *File) distributeComments(all yaml.CommentMap) {
	f.comments = yaml.CommentMap{}
	entries := f.entryComments()
	for path, comments := range all {
		entry, within, _ := strings.Cut(path, "]")
		if own := entries[entry+"]"]; own != nil {
			own[within] = comments
		} else {
			f.comments[path] = comments
		}
	}
}

func (f *File) gatherComments() yaml.CommentMap {
	all := yaml.CommentMap{}
	maps.Copy(all, f.comments)
	for entry, own := range f.entryComments() {
		for within, comments := range own {
			all[entry+within] = comments
		}
	}
	return all
}

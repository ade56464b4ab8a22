package cli

import (
	"strconv"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/access"
)

// userJSON is a user without the hashes.
type userJSON struct {
	Name              string   `json:"name"`
	Read              []string `json:"read,omitempty"`
	Write             []string `json:"write,omitempty"`
	Admin             []string `json:"admin,omitempty"`
	Metrics           bool     `json:"metrics"`
	RequestsPerSecond uint32   `json:"requests_per_second,omitempty"`
	Password          bool     `json:"password"`
	Certificate       bool     `json:"certificate"`
	TokenIDs          []string `json:"token_ids,omitempty"`
}

func (sh *shell) listUsers(c *cli.Context) error {
	if _, err := operands(c, ""); err != nil {
		return err
	}
	path, err := usersPath(c)
	if err != nil {
		return err
	}
	f, err := access.ReadFile(path)
	if err != nil {
		return err
	}
	users := make([]userJSON, len(f.Users))
	for i, u := range f.Users {
		users[i] = userJSON{
			Name: u.Name, Read: u.Read, Write: u.Write, Admin: u.Admin, Metrics: u.Metrics, RequestsPerSecond: f.RateOf(u),
			Password: u.Password != "", Certificate: u.Certificate, TokenIDs: tokenIDs(u),
		}
	}
	sh.notef("fingerprint %s", f.Fingerprint())
	return sh.show(c, users, func(w *tableWriter) { fillUsers(w, users) })
}

func fillUsers(w *tableWriter, users []userJSON) {
	list := func(words []string) string { return orDash(strings.Join(words, ",")) }
	w.row("USER", "READ", "WRITE", "ADMIN", "METRICS", "RATE", "PASSWORD", "CERTIFICATE", "TOKENS")
	for _, u := range users {
		rate := "-"
		if u.RequestsPerSecond > 0 {
			rate = strconv.Itoa(int(u.RequestsPerSecond)) + "/s"
		}
		w.row(u.Name, list(u.Read), list(u.Write), list(u.Admin), yesNo(u.Metrics), rate, yesNo(u.Password), yesNo(u.Certificate), list(u.TokenIDs))
	}
}

func tokenIDs(u *access.User) (ids []string) {
	for _, hash := range u.Tokens {
		ids = append(ids, access.TokenID(hash))
	}
	return ids
}

package spaces

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"strings"
	"time"
)

// The keys of the table of members begin with their kind. The values are JSON. Both are stored on disk and in backups.
const (
	spaceRows       = "space/"      // ID
	memberRows      = "member/"     // ID/USER
	userRows        = "user/"       // USER
	accountRows     = "account/"    // the hash of a user, and perhaps secondAccountSuffix
	invitationRows  = "invitation/" // ID/INVITATION
	departureRows   = "departed/"   // ID
	readmissionRows = "readmitted/" // ID
	codeRows        = "code/"       // the hash of a code
	receiptRows     = "receipt/"    // the hash of a user and an idempotency key
	deletionRows    = "deleted/"    // ID
	restoreRows     = "restore/"    // a random ID
	retiredRows     = "retired/"    // the ID of a deleted space, permanently
	erasedRows      = "erased/"     // the hash of an erased user; its version takes the place of the userRow's
	profileRows     = "profile/"    // the hash of a user
	secretRow       = "secret/"     // the key of Service.Proofs
)

type spaceRow struct {
	Name string `json:"name"`
	// Account is the one that the space counts towards; see accounts.go.
	Account    string `json:"account"`
	NumMembers int    `json:"members"`
	NumOwners  int    `json:"owners"`
	// ChangedAt is the time of the last change of the members, and RevokedAt that of the last one which took rights away.
	// They are Unix milliseconds, and rise with each such change.
	ChangedAt int64 `json:"changed_at_ms,omitempty"`
	RevokedAt int64 `json:"revoked_at_ms,omitempty"`
}

type memberRow struct {
	Role Role   `json:"role"`
	Name string `json:"name,omitempty"`
}

// userRow is written with every change that the user's devices must learn of. Its version is that of the memberships.
type userRow struct {
	NumSpaces int `json:"spaces"`
}

// accountRow counts what a user has made. It outlasts the erasure of the user, who could otherwise reset all limits.
type accountRow struct {
	// From is the account from which a space has last moved here.
	From string `json:"from,omitempty"`
	// NumCreated counts the spaces of the account, including those that have moved here.
	NumCreated int     `json:"created"`
	Shares     counter `json:"shares,omitzero"`
	Changes    counter `json:"changes,omitzero"`
	// NumDeleted never falls, because each deleted space leaves a permanent mark in every table.
	NumDeleted      int     `json:"deleted,omitempty"`
	LongInvitations counter `json:"long_invitations,omitzero"`
}

// counter counts the events of a period.
type counter struct {
	Count int       `json:"count"`
	Until time.Time `json:"until"`
}

// add counts an event, and reports whether it is within the limit.
func (c *counter) add(now time.Time, period time.Duration, limit int) bool {
	// A period that began while the clock was a year ahead would last for that year.
	beginsInFuture := c.Until.Sub(now) > period+day
	if !now.Before(c.Until) || beginsInFuture {
		*c = counter{Until: now.Add(period)}
	}
	c.Count++
	return c.Count <= limit
}

type invitationRow struct {
	Invitation
	// Epoch is that of the table when the invitation was made, so that a restore ends it.
	Epoch string `json:"epoch"`
	// NumDeparted is the length of departureRow.Users when the invitation was made. It does not admit those that follow.
	NumDeparted int `json:"departed,omitempty"`
	// Inviter is the hash of the user who has made it, or of "" for an administrator.
	Inviter string `json:"inviter,omitempty"`
}

// departureRow has the hashes of the users who have left a space, or were promoted, while invitations were open, in order. It is deleted
// only together with all invitations.
type departureRow struct {
	Users []string `json:"users"`
}

// readmissionRow invites the members that a restore has lost. It is deleted together with all invitations.
type readmissionRow struct {
	// Roles is by the hashes of the users.
	Roles map[string]Role `json:"roles"`
	// Inviter is the hash of the owner who has named them.
	Inviter string `json:"inviter,omitempty"`
	// ChangedAt is that of the LostSpace, and Epoch that of the table.
	ChangedAt int64  `json:"changed_at_ms"`
	Epoch     string `json:"epoch"`
}

// codeRow stays until its invitation would have expired, so that repeating an old request cannot make the code valid again.
type codeRow struct {
	Space      string `json:"space"`
	Invitation string `json:"invitation"`
}

type receiptRow struct {
	// Request is a hash.
	Request string          `json:"request"`
	Answer  json.RawMessage `json:"answer"`
}

type deletionRow struct {
	// ErasedBy names the nodes that have erased the space's keys.
	ErasedBy []string `json:"erased_by,omitempty"`
}

func memberKey(id, user string) string { return memberRows + id + "/" + user }

func invitationKey(id, invitation string) string { return invitationRows + id + "/" + invitation }

func hashOf(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:16])
}

// newID returns 100 random bits.
func newID() string { return strings.ToLower(rand.Text()[:idLength]) }

func isID(text string) bool {
	return len(text) == idLength && strings.Trim(text, "abcdefghijklmnopqrstuvwxyz234567") == ""
}

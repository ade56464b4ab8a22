package spaces

// What the cluster knows of an end user apart from memberships: the age of the account, and an operator's decisions about it.
// It is in the table of members, so it reaches all nodes as quickly as a removal does, and backups contain it.

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/kvnode/kvnode/kv"
)

// About the memory of a profile in a mirror, and of each of its limits.
const profileBytes, limitBytes = 160, 64

// fullSharePeriod is how long the share of new accounts counts as full after a refusal.
const fullSharePeriod = 5 * time.Minute

// longAgo is the Profile.Since of a user who had keys before ages were recorded.
const longAgo = 1

// pausePerProfile sets how long the result of a search is used. It is about a hundred times what the search takes.
const pausePerProfile = 50 * time.Microsecond

// Profile is the row of one account. It outlasts the erasure of its user.
type Profile struct {
	// User is stored only while the profile has an exception, so that an operator can list those.
	User string `json:"user,omitempty"`
	// Since is the time of the first write, in Unix milliseconds. It is longAgo or 0 for an account that is older than these records.
	Since int64 `json:"since_ms,omitempty"`
	// ErasedAt is when an administrator last erased the user, in Unix milliseconds.
	ErasedAt int64 `json:"erased_at_ms,omitempty"`

	IsBlocked bool `json:"blocked,omitempty"`
	// IsEstablished says that the account is not new, whatever its age.
	IsEstablished bool `json:"established,omitempty"`
	// Limits replace those of the issuer, by their names in the users file.
	Limits map[string]int64 `json:"limits,omitempty"`
}

// HasException reports whether an operator has decided to treat the user differently from others.
func (p Profile) HasException() bool { return p.IsBlocked || p.IsEstablished || len(p.Limits) > 0 }

// AccountOfUser returns the name of a user's account, as in the result of Service.Account.
func AccountOfUser(user string) string { return hashOf(user) }

// OwnAccount returns AccountOfUser for either of a user's two accounts.
func OwnAccount(account string) string { return strings.TrimSuffix(account, secondAccountSuffix) }

// Profile returns what this node knows of an account. The caller must not modify its limits. s may be nil.
func (s *Service) Profile(account string) Profile {
	if s == nil {
		return Profile{}
	}
	return s.mirror.profileOf(OwnAccount(account))
}

// IsNewAccount reports whether an account's first write is more recent than Config.NewPeriod. s may be nil.
func (s *Service) IsNewAccount(account string) bool {
	p := s.Profile(account)
	ageDecides := p.Since != 0 && !p.IsEstablished
	return ageDecides && s.node().Now().Sub(time.UnixMilli(p.Since)) < s.NewPeriod
}

// IsNewUser is IsNewAccount, and also true before the user's first write. s may be nil.
func (s *Service) IsNewUser(user string) bool {
	if s == nil {
		return false
	}
	return s.IsNewAccount(hashOf(user)) || s.isUnseen(user)
}

// search is a result of Service.HasEstablished.
type search struct {
	isFound bool
	// validUntil is when the search must be repeated.
	validUntil time.Time
}

// HasEstablished reports whether some account is not new. Blocked and erased users do not count.
func (s *Service) HasEstablished() bool {
	began, last := time.Now(), s.established.Load()
	if last != nil && began.Before(last.validUntil) {
		return last.isFound
	}
	if s.Ready() != nil {
		return false
	}
	// Other requests keep the last result during the search.
	if last != nil && !s.established.CompareAndSwap(last, &search{last.isFound, began.Add(time.Second)}) {
		return last.isFound
	}
	isFound, numProfiles := s.mirror.hasEstablished(s.node().Now().Add(-s.NewPeriod).UnixMilli())
	s.established.Store(&search{isFound, began.Add(time.Duration(numProfiles) * pausePerProfile)})
	return isFound
}

// NoteFullShare records that a new account was refused room. It reports whether HasFullShare was false before.
func (s *Service) NoteFullShare() bool {
	last := s.shareFullAt.Swap(time.Now().UnixMilli())
	return time.Since(time.UnixMilli(last)) >= fullSharePeriod
}

// HasFullShare reports whether this node has recently refused room to a new account. A reload of the users resets it.
func (s *Service) HasFullShare() bool {
	return time.Since(time.UnixMilli(s.shareFullAt.Load())) < fullSharePeriod
}

func (s *Service) isUnseen(user string) bool {
	if s.Ready() != nil || s.VersionOf(user) != 0 {
		return false
	}
	p := s.Profile(hashOf(user))
	return p.Since == 0 && !p.IsEstablished
}

// NoteWrite records the first write of a new user who has no spaces. If that fails, a later write is recorded instead.
// If hasOldKeys is true for the user, the account is established at once.
func (s *Service) NoteWrite(ctx context.Context, user string, hasOldKeys func() bool) {
	if !s.isUnseen(user) || time.Now().UnixMilli() < s.registry.notesPausedUntil.Load() {
		return
	}
	limited, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	since := s.node().Now().UnixMilli()
	if hasOldKeys() {
		since = longAgo
	}
	err := s.ChangeProfile(limited, user, func(p *Profile) { p.Since = cmp.Or(p.Since, since) })
	if err != nil && ctx.Err() == nil { // documents need no majority, so their writes must not keep waiting for one
		s.registry.notesPausedUntil.Store(time.Now().Add(retryInterval).UnixMilli())
	}
}

// ChangeProfile changes a user's profile in the whole cluster. It may call change more than once.
func (s *Service) ChangeProfile(ctx context.Context, user string, change func(*Profile)) error {
	c := Caller{Service: s}
	if err := c.checkUser(user); err != nil {
		return err
	}
	return changeOnly(kv.WithCallOptions(ctx, kv.CallOptions{}), c, nil, func(t *txn) error {
		t.changeProfile(user, change)
		return nil
	})
}

func (t *txn) changeProfile(user string, change func(*Profile)) {
	key, p := profileRows+hashOf(user), Profile{Limits: map[string]int64{}}
	t.get(key, &p)
	change(&p)
	p.User = ""
	switch {
	case p.HasException():
		p.User = user
	case p.Since == 0 && p.ErasedAt == 0:
		t.delete(key)
		return
	}
	t.put(key, p)
}

func (t *txn) noteFirstMembership(user string) {
	t.changeProfile(user, func(p *Profile) { p.Since = cmp.Or(p.Since, t.now.UnixMilli()) })
}

// limitsOf returns the issuer's limits, with the exceptions of an account.
func (s *Service) limitsOf(account string) Limits {
	l, own := s.Limits, s.Profile(account).Limits
	for name, limit := range map[string]*int{
		"spaces": &l.Spaces, "deleted_spaces": &l.DeletedSpaces, "memberships": &l.Memberships,
		"space_members": &l.Members, "space_invitations": &l.Invitations, "shares_per_day": &l.SharesPerDay,
	} {
		*limit = cmp.Or(int(own[name]), *limit)
	}
	l.Bytes = cmp.Or(own["space_bytes"], l.Bytes)
	l.ContentBytes = cmp.Or(own["content_space_bytes"], l.ContentBytes)
	return l
}

// Users returns the users who have had a space or have an exception, by their accounts. s may be nil.
func (s *Service) Users() map[string]string {
	users := map[string]string{}
	if s != nil {
		for _, user := range s.mirror.userNames() {
			users[hashOf(user)] = user
		}
	}
	return users
}

// OnBlock sets the function that is called when this node may have learned of a block. Call it before Configure.
func (r *Registry) OnBlock(do func()) { r.onBlock = do }

func (m *mirror) profileOf(account string) Profile {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.index.profiles[account]
}

// hasEstablished reports whether an account is marked as established, or was first written to by a time in Unix milliseconds.
func (m *mirror) hasEstablished(by int64) (isFound bool, numProfiles int) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	numProfiles = len(m.index.profiles)
	for _, p := range m.index.profiles {
		isOld := p.Since != 0 && p.Since <= by
		if isInUse := !p.IsBlocked && p.ErasedAt == 0; isInUse && (isOld || p.IsEstablished) {
			return true, numProfiles
		}
	}
	for user := range m.index.users {
		// This user had a space before ages were recorded.
		if p := m.index.profiles[hashOf(user)]; p.Since == 0 && !p.IsBlocked {
			return true, numProfiles
		}
	}
	return false, numProfiles
}

func (m *mirror) userNames() []string {
	m.mu.RLock()
	defer m.mu.RUnlock()
	names := slices.Collect(maps.Keys(m.index.users))
	for _, p := range m.index.profiles {
		if p.User != "" {
			names = append(names, p.User)
		}
	}
	return names
}

// announceBlocks ends a refresh.
func (m *mirror) announceBlocks() {
	if m.index.hasNewBlocks && m.onBlock != nil {
		m.index.hasNewBlocks = false
		m.onBlock()
	}
}

func (x *index) setProfile(account string, value []byte) {
	if old, exists := x.profiles[account]; exists {
		delete(x.profiles, account)
		delete(x.blocked, account)
		x.bytes -= old.bytes()
	}
	var p Profile
	if json.Unmarshal(value, &p) == nil {
		x.profiles[account] = p
		x.bytes += p.bytes()
		if p.IsBlocked {
			x.blocked[account] = true
			x.hasNewBlocks = true
		}
	}
}

func (p Profile) bytes() int64 { return int64(profileBytes + len(p.User) + len(p.Limits)*limitBytes) }

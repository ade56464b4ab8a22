package spaces

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/internal/base/listeners"
	"github.com/kvnode/kvnode/kv"
)

// About the memory of an element of a mirror, apart from names.
const userBytes, membershipBytes, spaceBytes = 112, 72, 344

// mirror has what a node needs of the table of members to check rights. It is safe for concurrent use.
type mirror struct {
	table    string
	watchers listeners.ByName // those of Service.Watch, by user
	onBlock  func()
	bytes    atomic.Int64
	// followedBlocks is all that a replica knows of the table.
	followedBlocks atomic.Pointer[Blocks]
	// turn has an element during a refresh, which alone changes the fields below, and so may read them without mu.
	turn chan struct{}

	mu       sync.RWMutex // guards the fields below
	position Position
	problem  error // why there is no copy
	index    *index
}

func newMirror(table string) *mirror {
	return &mirror{table: table, turn: make(chan struct{}, 1), problem: errUnconfirmed, index: newIndex()}
}

// current fails unless the mirror has the members of an issuer.
func (m *mirror) current(issuer string) (Position, error) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if m.problem != nil {
		return Position{}, m.problem
	}
	if counts := m.index.numMemberships; len(counts) > 0 && counts[issuer] == 0 {
		return Position{}, renamedError(m.table, slices.Min(slices.Collect(maps.Keys(counts))), issuer)
	}
	return m.position, nil
}

func (m *mirror) membershipsOf(user string) memberships {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.index.membershipsOf(user)
}

func (m *mirror) secret() string {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.index.secret
}

func (m *mirror) accountOf(id string) (name string, prefixes []string) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	name = m.index.spaces[id].Account
	return name, m.index.accounts[name]
}

func (m *mirror) prefixesOf(account string) []string {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.index.accounts[account]
}

func (m *mirror) spacesOf(user string) (Page, error) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	page := Page{Spaces: []Space{}, Version: m.index.membershipsOf(user).version, Epoch: m.position.Epoch, Changed: map[string]int64{}}
	for _, member := range m.index.users[user].list {
		id := idOfPrefix(member.prefix)
		row := m.index.spaces[id]
		page.Spaces = append(page.Spaces, describe(id, row.Name, user, member.role))
		if wasShared := row.NumMembers > 1 || row.RevokedAt != 0; wasShared && member.role == Owner {
			page.Changed[id] = row.ChangedAt
		}
	}
	return page, m.problem
}

func (m *mirror) deletions() map[string]deletion {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return maps.Clone(m.index.deletions)
}

func (m *mirror) isDeleted(id string) bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	_, ok := m.index.deletions[id]
	return ok
}

// refresh brings the mirror up to the local replica. After an error it is unchanged.
func (m *mirror) refresh(ctx context.Context, node Node) error {
	select {
	case m.turn <- struct{}{}:
		defer func() { <-m.turn }()
	case <-ctx.Done():
		return ctx.Err()
	}
	snapshot, err := node.Snapshot(ctx, m.table)
	if errors.Is(err, kv.ErrNoTable) {
		m.replace(Position{}, newIndex())
		return nil
	}
	if err != nil {
		return err
	}
	defer snapshot.Close()
	defer m.announceBlocks()
	at := snapshot.Position()
	if at.Epoch != m.position.Epoch || at.Replica != m.position.Replica {
		return m.load(ctx, snapshot)
	}
	if at.Epoch == "" || at.Version <= m.position.Version {
		return nil
	}
	return m.advance(ctx, snapshot)
}

func (m *mirror) load(ctx context.Context, snapshot Snapshot) error {
	if err := snapshot.Sync(ctx); err != nil {
		return err
	}
	loaded, touched := newIndex(), map[string]bool{}
	if snapshot.Position().Epoch != "" {
		if err := snapshot.Scan(func(e *kv.Entry) { loaded.apply(e, touched) }); err != nil {
			return err
		}
	}
	m.replace(snapshot.Position(), loaded)
	return nil
}

func (m *mirror) replace(at Position, loaded *index) {
	before, isNewEpoch := m.index, at.Epoch != m.position.Epoch
	m.mu.Lock()
	m.position, m.index = at, loaded
	m.problem = nil
	if at.Epoch == "" {
		m.problem = missingTableError(m.table)
	}
	m.mu.Unlock()
	m.bytes.Store(loaded.bytes)
	for _, user := range m.watchers.Names() {
		old, next := before.users[user], loaded.users[user]
		if hasNews := isNewEpoch || old.version != next.version || !slices.Equal(old.list, next.list); hasNews {
			m.watchers.Notify(user)
		}
	}
}

func (m *mirror) advance(ctx context.Context, snapshot Snapshot) error {
	// Requests wait while changes are applied, but not while a new index is loaded.
	const maxChanges = 20_000
	var changes []kv.Entry
	err := snapshot.Changes(m.position.Version, func(e *kv.Entry) {
		if len(changes) < maxChanges {
			changes = append(changes, kv.Entry{Key: strings.Clone(e.Key), Value: slices.Clone(e.Value), Context: e.Context})
		}
	})
	if err != nil || len(changes) == maxChanges {
		return m.load(ctx, snapshot)
	}
	if len(changes) > 0 {
		if err := snapshot.Sync(ctx); err != nil {
			return err
		}
	}
	touched := map[string]bool{}
	m.mu.Lock()
	for i := range changes {
		m.index.apply(&changes[i], touched)
	}
	m.position = snapshot.Position()
	m.mu.Unlock()
	m.bytes.Store(m.index.bytes)
	for user := range touched {
		m.watchers.Notify(user)
	}
	return nil
}

// index has the rows of a mirror.
type index struct {
	users  map[string]memberships
	spaces map[string]spaceRow
	// accounts has the prefixes of each account's spaces. A list is replaced, and never modified.
	accounts  map[string][]string
	deletions map[string]deletion
	// erased has the versions of erasedRows, and numMemberships counts by the issuer's name.
	erased         map[string]uint64
	numMemberships map[string]int
	secret         string
	bytes          int64

	profiles map[string]Profile // by account
	blocked  map[string]bool    // the accounts of those with IsBlocked
	// hasNewBlocks belongs to the refresh.
	hasNewBlocks bool
}

type deletion struct {
	deletionRow
	// learned is when this node stopped accepting writes to the space.
	learned time.Time
}

func newIndex() *index {
	return &index{
		users: map[string]memberships{}, spaces: map[string]spaceRow{}, accounts: map[string][]string{}, deletions: map[string]deletion{},
		erased: map[string]uint64{}, numMemberships: map[string]int{}, profiles: map[string]Profile{}, blocked: map[string]bool{},
	}
}

func (x *index) membershipsOf(user string) memberships {
	ms, exists := x.users[user]
	if !exists && len(x.erased) > 0 {
		ms.version = x.erased[hashOf(user)]
	}
	return ms
}

// apply records a row. One that cannot be decoded counts as deleted. touched has the users whose lists no reader has seen yet.
func (x *index) apply(e *kv.Entry, touched map[string]bool) {
	kind, name, _ := strings.Cut(e.Key, "/")
	switch kind + "/" {
	case spaceRows:
		x.setSpace(strings.Clone(name), e.Value)
	case deletionRows:
		x.setDeletion(strings.Clone(name), e.Value)
	case profileRows:
		x.setProfile(strings.Clone(name), e.Value)
	case secretRow:
		x.secret = string(e.Value)
	case erasedRows:
		if _, exists := x.erased[name]; !exists {
			x.bytes += userBytes
		}
		x.erased[strings.Clone(name)], _ = strconv.ParseUint(e.Context, 10, 64)
	case userRows:
		version, _ := strconv.ParseUint(e.Context, 10, 64) // that of a deleted row is 0
		x.changeUser(name, touched, func(ms *memberships) { ms.version = version })
	case memberRows:
		if id, user, _ := strings.Cut(name, "/"); isID(id) {
			x.changeUser(user, touched, func(ms *memberships) { ms.set(prefixOfID(id), e.Value) })
		}
	}
}

func (x *index) changeUser(user string, touched map[string]bool, change func(*memberships)) {
	user = strings.Clone(user)
	ms := x.users[user]
	if !touched[user] {
		touched[user] = true
		ms.list = slices.Clone(ms.list)
	}
	x.bytes -= ms.bytes(user)
	issuer, _, _ := strings.Cut(user, ":")
	x.numMemberships[issuer] -= len(ms.list)
	change(&ms)
	x.numMemberships[issuer] += len(ms.list)
	if x.numMemberships[issuer] == 0 {
		delete(x.numMemberships, issuer)
	}
	x.bytes += ms.bytes(user)
	x.users[user] = ms
	if ms.bytes(user) == 0 {
		delete(x.users, user)
	}
}

func (ms memberships) bytes(user string) int64 {
	if ms.version == 0 && len(ms.list) == 0 {
		return 0
	}
	return int64(userBytes + len(user) + len(ms.list)*membershipBytes)
}

func (ms *memberships) set(prefix string, value []byte) {
	i, exists := ms.find(prefix)
	if exists {
		ms.list = slices.Delete(ms.list, i, i+1)
	}
	var row memberRow
	if json.Unmarshal(value, &row) == nil && row.Role.check() == nil {
		ms.list = slices.Insert(ms.list, i, membership{prefix, row.Role})
	}
}

func (x *index) setSpace(id string, value []byte) {
	prefix := prefixOfID(id)
	if old, exists := x.spaces[id]; exists {
		delete(x.spaces, id)
		x.bytes -= int64(spaceBytes + len(old.Name))
		x.accounts[old.Account] = slices.DeleteFunc(slices.Clone(x.accounts[old.Account]), func(other string) bool { return other == prefix })
		if len(x.accounts[old.Account]) == 0 {
			delete(x.accounts, old.Account)
		}
	}
	var row spaceRow
	if json.Unmarshal(value, &row) == nil {
		x.spaces[id] = row
		x.bytes += int64(spaceBytes + len(row.Name))
		x.accounts[row.Account] = append(slices.Clip(x.accounts[row.Account]), prefix)
	}
}

func (x *index) setDeletion(id string, value []byte) {
	d := deletion{learned: time.Now()}
	if old, exists := x.deletions[id]; exists {
		d.learned = old.learned
		delete(x.deletions, id)
		x.bytes -= spaceBytes
	}
	if json.Unmarshal(value, &d.deletionRow) == nil && isID(id) {
		x.deletions[id] = d
		x.bytes += spaceBytes
	}
}

package systemtest_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/internal/dev/test/nodetest"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/model/lost"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

func TestACrashDoesNotTakeBackARemovalFromASpace(t *testing.T) {
	t.Parallel()
	ctx, app, a := openSharing(t, "")
	space := app.share(a, "ben", "writer")
	fields := map[string]any{"Name": "b", "Join": []string{a.RouteAddr()}, "DataDir": t.TempDir(), "UsersFile": app.file, "ReadyWait": time.Second}
	fields["ClusterSecretFile"] = secretFile(t)
	b := startChildWith(t, fields)
	write := func(subject string) func() error {
		return func() error { return errOf(app.as(subject, b).Put(ctx, "stock", oneKey(space.Prefix+"k", "1"))) }
	}
	await(t, func() bool { return sendRaw(t, b, "GET /readyz").status == http.StatusOK })
	retryUntil(t, nil, write("ben"))
	require.NoError(t, app.as("anna", a).Spaces().Remove(ctx, space.ID, "app:ben"))
	retryUntil(t, access.ErrForbidden, write("ben"))
	require.NoError(t, b.process.Kill())
	b.stop()
	closeNode(t, a)

	b = startChildWith(t, fields)
	retryUntil(t, nil, write("anna"))
	require.ErrorIs(t, write("ben")(), kv.ErrNotReady)
}

func TestRightsInASpaceCanBeTakenAwayOnAFullDisk(t *testing.T) {
	t.Parallel()
	ctx, app, n := openSharing(t, "")
	for _, free := range []uint64{100 << 20, 0} {
		nodetest.FakeStrongFreeBytes(n, 1<<30)
		space, anna := app.share(n, "ben", "writer"), app.as("anna", n).Spaces()
		nodetest.FakeStrongFreeBytes(n, free)
		_, err := anna.Invite(ctx, space.ID, rest.InvitationOptions{Role: "reader"})
		require.ErrorIs(t, err, kv.ErrDiskFull)
		require.NotContains(t, err.Error(), "at a")
		must(anna.SetMember(ctx, space.ID, "app:ben", rest.SpaceMemberChange{Role: "reader"}))
		require.NoError(t, anna.Remove(ctx, space.ID, "app:ben"))
		require.NoError(t, anna.Delete(ctx, space.ID))
	}
}

// spaceModel is one space: the roles by subject, and the open invitations by code.
type spaceModel struct {
	roles       map[string]string
	invitations map[string]rest.Invitation
	// departed has the codes that were open when a subject left or was promoted.
	departed map[string][]string
}

func (m spaceModel) clone() spaceModel {
	return spaceModel{maps.Clone(m.roles), maps.Clone(m.invitations), maps.Clone(m.departed)}
}

func (m spaceModel) equals(other spaceModel) bool {
	isSame := func(a, b rest.Invitation) bool { return a.Role == b.Role && a.Uses == b.Uses }
	return maps.Equal(m.roles, other.roles) && maps.EqualFunc(m.invitations, other.invitations, isSame) && maps.EqualFunc(m.departed, other.departed, slices.Equal)
}

// spaceChange is a request. The verb "set" without a role removes the target.
type spaceChange struct {
	verb, caller, target, role, code string
	uses                             int
}

// apply returns the answer that a change must get.
func (m spaceModel) apply(c spaceChange) error {
	own := m.roles[c.caller]
	isLeaving := c.verb == "set" && c.role == "" && c.target == c.caller
	invitation, isOpen := m.invitations[c.code]
	switch raises := isOpen && !slices.Contains(m.departed[c.caller], c.code) && rankOf(string(invitation.Role)) > rankOf(own); {
	case c.verb == "join" && !raises && own != "":
	case c.verb == "join" && !raises:
		return rest.ErrNoInvitation
	case c.verb == "join":
		m.roles[c.caller] = string(invitation.Role)
		invitation.Uses--
		m.invitations[c.code] = invitation
		maps.DeleteFunc(m.invitations, func(_ string, i rest.Invitation) bool { return i.Uses == 0 })
	case own == "":
		return rest.ErrNoSpace
	case own != "owner" && !isLeaving:
		return access.ErrForbidden
	case c.verb == "invite":
		m.invitations[c.code] = rest.Invitation{Role: rest.SpaceRole(c.role), Uses: c.uses}
	default:
		return m.set(c)
	}
	return nil
}

// set applies a change of a role that the caller may make.
func (m spaceModel) set(c spaceChange) error {
	old, removesDeparted := m.roles[c.target], c.role == "" && m.departed[c.target] != nil
	switch {
	case old == "" && !removesDeparted:
		return rest.ErrNoSpaceMember
	case c.role != "owner" && slices.Equal(m.owners(), []string{c.target}):
		return rest.ErrLastOwner
	case m.roles[c.caller] != "owner" && len(m.invitations) > 0, rankOf(c.role) > rankOf(old) && len(m.invitations) > 0:
		m.departed[c.target] = slices.Sorted(maps.Keys(m.invitations))
	case removesDeparted, rankOf(c.role) < rankOf(old):
		clear(m.invitations)
		clear(m.departed)
	}
	m.roles[c.target] = c.role
	maps.DeleteFunc(m.roles, func(_, role string) bool { return role == "" })
	return nil
}

func (m spaceModel) owners() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(m.roles)), func(subject string) bool { return m.roles[subject] != "owner" })
}

func (m spaceModel) String() string {
	var open []string
	for _, i := range m.invitations {
		open = append(open, fmt.Sprint(i.Role, i.Uses))
	}
	slices.Sort(open)
	return fmt.Sprint(m.roles, open)
}

func (c spaceChange) send(ctx context.Context, spaces rest.Spaces, id string) error {
	switch {
	case c.verb == "join":
		return errOf(spaces.Join(ctx, c.code, ""))
	case c.verb == "invite":
		return errOf(spaces.Invite(ctx, id, rest.InvitationOptions{Role: rest.SpaceRole(c.role), Uses: c.uses, Code: c.code}))
	case c.role == "":
		return spaces.Remove(ctx, id, "app:"+c.target)
	}
	return errOf(spaces.SetMember(ctx, id, "app:"+c.target, rest.SpaceMemberChange{Role: rest.SpaceRole(c.role)}))
}

// spaceHistory makes random changes to one space at three nodes.
type spaceHistory struct {
	*sharingApp

	random  *rand.Rand
	links   *bus.Links
	configs map[string]kvnode.Config
	nodes   map[string]*kvnode.Node
	// connected names the nodes that have a majority.
	connected []string
	subjects  []string

	space rest.Space
	model spaceModel
	// otherModels explain all answers too. If Cleo joins with two codes at once, only a later join shows which is left.
	otherModels []spaceModel
	codes       []string
	// done has the changes that have succeeded, and answers counts all by verb and code.
	done    []keyedChange
	answers map[string]int
}

type keyedChange struct {
	spaceChange

	key string
}

func oneOf[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

func startSpaceHistory(t *testing.T, seed uint64) *spaceHistory {
	t.Helper()
	h := &spaceHistory{
		sharingApp: newSharingApp(t, "shares_per_day: 10000, "), random: rand.New(rand.NewPCG(seed, 0)), links: bus.NewLinks(),
		configs: map[string]kvnode.Config{}, nodes: map[string]*kvnode.Node{}, answers: map[string]int{},
		connected: []string{"a", "b", "c"}, subjects: []string{"anna", "ben", "cleo", "dan", "eve"},
	}
	t.Cleanup(h.links.Close)
	for _, name := range h.connected {
		cfg := h.config(name)
		cfg.WrapBus = func(c bus.Config) bus.Config { return h.links.Wrap(name, c) }
		if name != "a" {
			cfg.Join = []string{h.links.Addr("a")}
		}
		h.nodes[name] = open(t, cfg)
		cfg.ReadyWait = time.Second
		h.configs[name] = cfg
	}
	h.heal()
	h.createTables(h.nodes["a"])
	h.space = h.share(h.nodes["a"], "ben", "owner")
	h.model = spaceModel{map[string]string{"anna": "owner", "ben": "owner"}, map[string]rest.Invitation{}, map[string][]string{}}
	must(h.as("ben", h.nodes["c"]).Put(testContext(t), "stock", oneKey(h.space.Prefix+"k", "1")))
	return h
}

func (h *spaceHistory) heal() {
	h.links.Heal()
	h.connected = slices.Sorted(maps.Keys(h.nodes))
	awaitConverged(h.t, slices.Collect(maps.Values(h.nodes))...)
}

func (h *spaceHistory) restart(name string) {
	closeNode(h.t, h.nodes[name])
	h.nodes[name] = open(h.t, h.configs[name])
	require.NoError(h.t, h.nodes[name].AwaitReady(testContext(h.t)))
}

func (h *spaceHistory) anyNode() *kvnode.Node { return h.nodes[oneOf(h.random, h.connected...)] }

func (h *spaceHistory) randomChange() keyedChange {
	r := h.random
	owner, anyone := oneOf(r, h.model.owners()...), oneOf(r, h.subjects...)
	c := spaceChange{verb: oneOf(r, "invite", "join", "join", "set"), caller: oneOf(r, owner, owner, anyone), role: oneOf(r, "reader", "writer", "owner")}
	switch {
	case c.verb == "set":
		c.target, c.role = oneOf(r, anyone, oneOf(r, h.model.owners()...)), oneOf(r, c.role, "")
	case c.verb == "join" && len(h.codes) > 0:
		c.caller, c.code = anyone, oneOf(r, h.codes[max(len(h.codes)-2, 0):]...)
	default:
		c.verb, c.uses, c.code = "invite", 1+r.IntN(2), fmt.Sprintf("%032x", r.Uint64())
	}
	return keyedChange{c, strconv.FormatUint(r.Uint64(), 10)}
}

// decide repeats a change until the cluster has accepted or refused it.
func (h *spaceHistory) decide(c keyedChange, client *rest.Client) error {
	ctx := kv.WithCallOptions(testContext(h.t), kv.CallOptions{IdempotencyKey: c.key})
	for began := time.Now(); ; pauseSince(began) {
		err := c.send(ctx, client.Spaces(), h.space.ID)
		if rest.ProblemOf(err).Exit != rest.ExitUnavailable || ctx.Err() != nil {
			return err
		}
	}
}

// race sends two changes at once. Their answers and the result must be those of one of the two orders.
func (h *spaceHistory) race(changes ...keyedChange) {
	var clients []*rest.Client
	for _, c := range changes {
		var at httpServer = h.anyNode()
		if h.random.IntN(12) == 0 {
			at = newWriteProxy(h.t, at, "lose answer")
		}
		clients = append(clients, h.as(c.caller, at))
	}
	var answers [2]error
	require.NoError(h.t, atOnce(2, func(i int) error {
		answers[i] = h.decide(changes[i], clients[i])
		return nil
	}))
	for i, c := range changes {
		if answers[i] != nil {
			h.answers[rest.ProblemOf(answers[i]).Code]++
			continue
		}
		h.answers[c.verb]++
		h.done = append(h.done, c)
		if c.verb == "invite" {
			h.codes = append(h.codes, c.code)
		}
	}
	if len(h.done) > 0 { // a late repetition, such as that of a removed member's join, changes nothing
		late := oneOf(h.random, h.done...)
		require.NoError(h.t, h.decide(late, h.as(late.caller, h.anyNode())))
	}
	stored := h.stored().String()
	var possible []spaceModel
	for _, before := range append([]spaceModel{h.model}, h.otherModels...) {
		for first := range 2 {
			m := before.clone()
			isExplained := func(i int) bool { return errors.Is(answers[i], m.apply(changes[i].spaceChange)) }
			if isExplained(first) && isExplained(1-first) && m.String() == stored && !slices.ContainsFunc(possible, m.equals) {
				possible = append(possible, m)
			}
		}
	}
	require.NotEmpty(h.t, possible, "from %v, the changes %+v have got %v, and left %s", h.model, changes, answers, stored)
	h.model, h.otherModels = possible[0], possible[1:]
}

func (h *spaceHistory) stored() (m spaceModel) {
	root := h.root.at(h.t, h.anyNode(), "")
	defer root.Close()
	retryUntil(h.t, nil, func() error {
		m = spaceModel{map[string]string{}, map[string]rest.Invitation{}, nil}
		members, membersErr := root.Spaces().Members(h.t.Context(), h.space.ID)
		for _, member := range members {
			m.roles[member.User[len("app:"):]] = string(member.Role)
		}
		invitations, err := root.Spaces().Invitations(h.t.Context(), h.space.ID)
		for _, i := range invitations {
			m.invitations[i.ID] = i
		}
		return errors.Join(membersErr, err)
	})
	return m
}

func (h *spaceHistory) play(steps int) {
	for range steps {
		h.race(h.randomChange(), h.randomChange())
		for subject := range h.model.roles {
			for _, name := range h.connected {
				require.NotErrorIs(h.t, h.read(subject, h.nodes[name]), access.ErrForbidden, "no node refuses a member, however new")
			}
		}
	}
}

func (h *spaceHistory) read(subject string, n *kvnode.Node) error {
	return errOf(h.as(subject, n).Get(testContext(h.t), "stock", h.space.Prefix+"k"))
}

// awaitRights waits until all nodes enforce the model.
func (h *spaceHistory) awaitRights() {
	for _, n := range h.nodes {
		for _, subject := range h.subjects {
			want := access.ErrForbidden
			if h.model.roles[subject] != "" {
				want = nil
			}
			retryUntil(h.t, want, func() error { return h.read(subject, n) })
		}
	}
}

// split cuts a node off and restarts it, while the others go on.
func (h *spaceHistory) split(name string, steps int) {
	t, ctx := h.t, testContext(h.t)
	doomed := h.share(h.nodes[name])
	h.awaitRights()
	known := h.model.clone()
	h.connected = slices.DeleteFunc(h.connected, func(other string) bool { return other == name })
	h.links.Cut([]string{name}, h.connected)
	h.play(steps)
	require.NoError(t, h.as("anna", h.anyNode()).Spaces().Delete(ctx, doomed.ID))
	newer := h.share(h.anyNode())
	f, stream, err := feedOf(ctx, t, h.as("anna", h.anyNode()))
	require.NoError(t, err)
	require.True(t, nextSection(f, feed.Begin).Access.Read.Has(newer.Prefix))
	require.NoError(t, stream.Close())

	h.checkCutOff(h.nodes[name], known, newer, f.Resumption().Copies)
	h.restart(name)
	h.checkCutOff(h.nodes[name], known, newer, f.Resumption().Copies)

	// The others erase the deleted space before this key is created.
	await(t, func() bool {
		row := must(h.nodes[h.connected[0]].Get(ctx, "members", "deleted/"+doomed.ID)).Value
		return len(row) == len(`{"erased_by":["a","b"]}`)
	})
	must(h.as("anna", h.nodes[name]).Put(ctx, "stock", oneKey(doomed.Prefix+"late", "1")))
	h.heal()
	for _, n := range h.nodes {
		retryUntil(t, kv.ErrNotFound, func() error { return errOf(n.Get(ctx, "stock", doomed.Prefix+"late")) })
	}
	h.awaitRights()
}

// checkCutOff checks a node that has the known members, and lacks a newer space of which anna's device has a copy.
func (h *spaceHistory) checkCutOff(n *kvnode.Node, known spaceModel, newer rest.Space, copies []feed.Copy) {
	t, ctx, anna := h.t, testContext(h.t), h.as("anna", n)
	for _, subject := range h.subjects {
		if known.roles[subject] == "" {
			require.ErrorIs(t, h.read(subject, n), kv.ErrNotReady, subject)
			continue
		}
		require.NoError(t, h.read(subject, n), subject)
		must(h.as(subject, n).Put(ctx, "comments", oneKey(h.space.Prefix+subject+"/k", "1")))
	}
	h.checkUnknownUser(n)
	var own []feed.Copy
	for range 2 { // a device that has seen no more than this node can also reconnect
		f, stream, err := feedOf(ctx, t, h.as(known.owners()[0], n), own...)
		require.NoError(t, err)
		require.True(t, nextSection(f, feed.Begin).Access.Read.Has(h.space.Prefix))
		require.NoError(t, stream.Close())
		own = f.Resumption().Copies
	}

	_, _, err := feedOf(ctx, t, anna, copies...)
	require.ErrorIs(t, err, kv.ErrNotReady)
	w := push.Write{Device: push.DeviceID{1}, Number: 1, Mark: 1, Table: "comments", Key: newer.AuthorPrefix + "k", IsNew: true}
	require.Equal(t, push.Later, must(push.Via(anna).Send(ctx, push.Request{Writes: []push.Write{w}}))[0].Outcome)
	question := must(json.Marshal(lost.Request{Entries: []lost.Entry{{Table: w.Table, Key: []byte(w.Key)}}}))
	require.Contains(t, sendRaw(t, n, "POST /v1/push/lost "+string(question), "Authorization: Bearer "+h.issuer.Token(t, "anna", nil)).body, "not_ready")
}

func TestRandomChangesOfASpaceFollowTheModel(t *testing.T) {
	t.Parallel()
	for seed := range testsize.Pick[uint64](1, 3) {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			t.Parallel()
			h, steps := startSpaceHistory(t, seed), testsize.Pick(15, 40)
			h.race(keyedChange{spaceChange{verb: "set", caller: "anna", target: "anna"}, "1"}, keyedChange{spaceChange{verb: "set", caller: "ben", target: "ben"}, "2"})
			for _, name := range testsize.Pick([]string{"b"}, []string{"a", "b", "c"}) {
				h.play(steps)
				h.split(name, steps)
				if testsize.Pick(false, true) {
					h.restart(oneOf(h.random, h.connected...))
					h.heal()
				}
			}
			t.Log(h.answers)
			require.Subset(t, slices.Collect(maps.Keys(h.answers)), []string{"invite", "join", "set", "last_owner"})
		})
	}
}

package systemtest_test

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/dev/feedtest"
	"github.com/kvnode/kvnode/internal/dev/test/issuertest"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

var rewriteSpaces = flag.Bool("write-spaces", false, "write the sample of spaces, if it does not exist")

// sharingApp is an issuer whose spaces have the tables stock, photos, comments and files.
type sharingApp struct {
	t       *testing.T
	issuer  *issuertest.Issuer
	root    tokenUser
	file    string
	clients map[string]*rest.Client
}

func newSharingApp(t *testing.T, limits string) *sharingApp {
	t.Helper()
	app := &sharingApp{t: t, issuer: issuertest.New(t), root: newTokenUser("root", "admin"), clients: map[string]*rest.Client{}}
	app.file = fileWith(t, usersText(app.root)+app.issuer.Section("spaces: members, shared: [stock, photos], authored: [comments, files], "+
		"write: ['stock:user/{sub}/'], read: ['stock:bills/{sub}/'], limits: {"+limits+unthrottled+"}"))
	return app
}

func (app *sharingApp) config(name string) kvnode.Config {
	cfg := onDisk(app.t, name, app.t.TempDir())
	cfg.UsersFile, cfg.ClusterSecretFile = app.file, secretFile(app.t)
	return cfg
}

func (app *sharingApp) createTables(n *kvnode.Node) {
	ctx := testContext(app.t)
	must(n.CreateTable(ctx, "members", kv.TableOptions{Consistency: kv.Strong}))
	must(n.CreateTable(ctx, "stock", kv.TableOptions{Type: kv.OrderedSet}))
	must(n.CreateTable(ctx, "comments", kv.TableOptions{Type: kv.OrderedSet, Handler: "lww", Merge: kv.MergeThreeWay, AcceptOldWrites: true}))
}

func (app *sharingApp) as(subject string, at httpServer) *rest.Client {
	name := subject + "@" + at.HTTPAddr()
	if app.clients[name] == nil {
		token := app.issuer.Token(app.t, subject, map[string]any{"name": strings.ToUpper(subject)})
		app.clients[name] = must(rest.NewClientWith(rest.ClientConfig{Addrs: []string{at.HTTPAddr()}, Token: token, Patience: testTimeout}))
		app.t.Cleanup(app.clients[name].Close)
	}
	return app.clients[name]
}

// share creates a space of anna's. members has pairs of a subject and a role.
func (app *sharingApp) share(at httpServer, members ...string) rest.Space {
	ctx, anna := testContext(app.t), app.as("anna", at).Spaces()
	space := onceQuorate(ctx, func() (rest.Space, error) { return anna.Create(ctx, rest.SpaceOptions{Name: "secret plan"}) })
	for pair := range slices.Chunk(members, 2) {
		code := onceQuorate(ctx, func() (rest.Invitation, error) {
			return anna.Invite(ctx, space.ID, rest.InvitationOptions{Role: rest.SpaceRole(pair[1])})
		}).Code
		onceQuorate(ctx, func() (rest.Space, error) { return app.as(pair[0], at).Spaces().Join(ctx, code, "") })
	}
	return space
}

// onceQuorate is must for a write that a busy machine's election may refuse.
func onceQuorate[T any](ctx context.Context, write func() (T, error)) T {
	result, err := write()
	for began := time.Now(); errors.Is(err, kv.ErrNoQuorum) && ctx.Err() == nil; result, err = write() {
		pauseSince(began)
	}
	return must(result, err)
}

// feedOf opens the feed of a device for the table comments.
func feedOf(ctx context.Context, tb testing.TB, client *rest.Client, copies ...feed.Copy) (*feedtest.Reader, io.Closer, error) {
	tb.Helper()
	frames, err := client.OpenFeed(ctx, feed.Request{IsDevice: true, Tables: feed.Selection{"comments"}, Copies: copies})
	if err != nil {
		return nil, nil, err
	}
	tb.Cleanup(func() { _ = frames.Close() })
	return feedtest.NewReader(tb, frames, func(id string, s feed.Sync) error { return client.SyncFeed(ctx, id, s) }), frames, nil
}

// nextSection reads a feed up to a section of some kind.
func nextSection(f *feedtest.Reader, kind feed.Kind) feed.Section {
	for {
		for _, s := range f.Next().Sections {
			if s.Kind == kind {
				return s
			}
		}
	}
}

func openSharing(t *testing.T, limits string) (context.Context, *sharingApp, *kvnode.Node) {
	t.Helper()
	app := newSharingApp(t, limits)
	n := open(t, app.config("a"))
	app.createTables(n)
	return testContext(t), app, n
}

func TestSpacesNameTheirMembersAndStoreNoCode(t *testing.T) {
	t.Parallel()
	ctx, app, n := openSharing(t, "")
	space, anna, odd := app.share(n), app.as("anna", n).Spaces(), app.as("a/b|ü", n)
	invitation := must(anna.Invite(ctx, space.ID, rest.InvitationOptions{Role: "reader"}))
	joined := must(odd.Spaces().Join(ctx, invitation.Code, "Odd One"))
	require.Equal(t, joined, must(odd.Spaces().Join(ctx, invitation.Code, "")), "the link still opens for a member")
	require.Equal(t, []rest.SpaceMember{
		{User: "app:a/b|ü", Role: "reader", Name: "Odd One", AuthorPrefix: space.Prefix + "a%2Fb%7C%C3%BC/"},
		{User: "app:anna", Role: "owner", Name: "ANNA", AuthorPrefix: space.Prefix + "anna/"},
	}, must(odd.Spaces().Members(ctx, space.ID)))
	must(odd.Put(ctx, "comments", oneKey(joined.AuthorPrefix+"1", "hello")))
	must(odd.Spaces().SetMember(ctx, space.ID, "me", rest.SpaceMemberChange{Name: "Even"}))
	require.ErrorIs(t, errOf(anna.SetMember(ctx, space.ID, "app:ben", rest.SpaceMemberChange{Role: "reader"})), rest.ErrNoSpaceMember)
	require.NotContains(t, pairsOf(n.Scan(ctx, "members", kv.Query{})), invitation.Code)

	require.NoError(t, anna.Remove(ctx, space.ID, "app:a/b|ü"))
	for _, bad := range []rest.InvitationOptions{
		{Role: "reader", Code: invitation.Code}, {Role: "reader", Code: "1234"}, {Role: "boss"}, {Role: "reader", TTL: "none"}, {Role: "reader", Uses: -1},
	} {
		require.ErrorIs(t, errOf(anna.Invite(ctx, space.ID, bad)), rest.ErrBadRequest, "%v", bad)
	}
	for _, zero := range []string{`"uses":0`, `"ttl":""`} {
		request := "POST /v1/spaces/" + space.ID + `/invitations {"role":"reader",` + zero + "}"
		require.Contains(t, sendRaw(t, n, request, "Authorization: Bearer "+app.root.token).body, "bad_request", zero)
	}
	brief := must(anna.Invite(ctx, space.ID, rest.InvitationOptions{Role: "reader", TTL: "20ms"}))
	await(t, func() bool { return len(must(anna.Invitations(ctx, space.ID))) == 0 })
	require.ErrorIs(t, errOf(odd.Spaces().Join(ctx, brief.Code, "")), rest.ErrNoInvitation)

	ids := []string{space.ID, app.share(n).ID}
	slices.Sort(ids)
	page := func(query string) string {
		return sendRaw(t, n, "GET /v1/spaces?limit=1"+query, "Authorization: Bearer "+app.root.token).body
	}
	require.Contains(t, page(""), `"next":"`+ids[0])
	require.Regexp(t, ids[1]+`/"}]}`, page("&after="+ids[0]))
}

func TestSpacesWaitForTheirTable(t *testing.T) {
	t.Parallel()
	ctx, app := testContext(t), newSharingApp(t, "")
	n := open(t, app.config("a"))
	require.NoError(t, n.AwaitReady(ctx))
	anna := app.as("anna", n)
	require.ErrorContains(t, errOf(app.root.at(t, n, "").Spaces().List(ctx)), "kvnode table create members --consistency strong")
	app.createTables(n)
	space := app.share(n)
	f, _, err := feedOf(ctx, t, anna)
	require.NoError(t, err)
	f.CatchUp(feedtest.NewCopy("comments"))
	copies := f.Resumption().Copies

	require.NoError(t, n.DropTable(ctx, "members"))
	require.Equal(t, feed.NotReady, f.Refusal())
	require.Equal(t, copies, f.Resumption().Copies, "the device keeps its copy")
	_, _, err = feedOf(ctx, t, anna, copies...)
	require.ErrorIs(t, err, kv.ErrNotReady)
	require.ErrorIs(t, errOf(anna.Get(ctx, "stock", space.Prefix+"k")), kv.ErrNotReady)
	must(anna.Put(ctx, "stock", oneKey("user/anna/k", "1")))
}

func TestRemovalFromASpaceEndsStreamsAndBlocksPendingWrites(t *testing.T) {
	t.Parallel()
	ctx, app, n := openSharing(t, "")
	anna, ben := app.as("anna", n), app.as("ben", n)
	f, _, err := feedOf(ctx, t, ben)
	require.NoError(t, err)
	require.Equal(t, "0", nextSection(f, feed.Begin).Access.Spaces, "a user without spaces has an empty table")
	space := app.share(n, "ben", "reader")
	require.Equal(t, []string{space.Prefix + "ben/"}, nextSection(f, feed.Begin).Access.Write.Prefixes)
	must(anna.Spaces().SetMember(ctx, space.ID, "app:ben", rest.SpaceMemberChange{Role: "writer"}))
	version := nextSection(f, feed.Alter).Access.Spaces
	require.Contains(t, f.Resumption().Copies[0].Token, version)

	must(anna.Put(ctx, "comments", oneKey(space.Prefix+"anna/1", "hello")))
	device := openDevice(t, n, kvnode.ReplicaConfig{FollowToken: app.issuer.Token(t, "ben", nil), Tables: []string{"comments"}})
	must(device.Get(ctx, "comments", space.Prefix+"anna/1"))
	device.link.core.Store(nil)
	device.link.CloseClientConnections()
	must(device.Put(ctx, "comments", oneKey(space.Prefix+"ben/1", "unsent")))
	changes := must(ben.WatchSince(ctx, "stock", kv.Pattern{Key: space.Prefix + "*"}, kv.SinceNow))

	must(n.CreateTable(ctx, "photos", kv.TableOptions{Copies: 1}))
	photo, camera := io.Pipe()
	_, awaitUpload := inBackground(t, 1, func(int) error {
		if errOf(ben.PutFrom(ctx, "photos", space.Prefix+"p", photo)) == nil {
			return errors.New("the upload has outlasted the membership")
		}
		return nil
	})
	must(camera.Write(make([]byte, 3<<20)))
	await(t, func() bool { return must(n.ContentStatus(ctx))[0].Chunks > 0 })

	require.NoError(t, anna.Spaces().Remove(ctx, space.ID, "app:ben"))
	require.NoError(t, camera.Close())
	awaitUpload()
	for _, failure := range changes {
		err = failure
	}
	require.ErrorIs(t, err, access.ErrForbidden)
	require.False(t, nextSection(f, feed.Begin).Access.Read.Has(space.Prefix))
	device.link.core.Store(n)
	require.ErrorIs(t, device.AwaitPending(ctx), kv.ErrBlocked)
	require.Contains(t, fmt.Sprint(must(device.Pending(ctx))), kv.BlockedForbidden)
	require.Equal(t, "unsent", string(must(device.Pending(ctx))[0].Value))
	await(t, func() bool { return errOf(device.Get(ctx, "comments", space.Prefix+"anna/1")) != nil })
}

func TestLeavingASpaceClosesItsInvitationsOnlyToThatUser(t *testing.T) {
	t.Parallel()
	ctx, app, n := openSharing(t, "")
	space, anna := app.share(n), app.as("anna", n).Spaces()
	invite := func() string {
		return must(anna.Invite(ctx, space.ID, rest.InvitationOptions{Role: "reader", Uses: 9})).Code
	}
	join := func(subject, code string) error { return errOf(app.as(subject, n).Spaces().Join(ctx, code, "")) }
	link := invite()
	require.NoError(t, join("ben", link))
	require.NoError(t, app.as("ben", n).Spaces().Remove(ctx, space.ID, "me"))
	require.NoError(t, join("cleo", link))
	require.ErrorIs(t, join("ben", link), rest.ErrNoInvitation)

	later := invite()
	require.NoError(t, join("ben", later))
	must(app.as("ben", n).EraseUser(ctx, "me"))
	require.ErrorIs(t, join("ben", later), rest.ErrNoInvitation)
	require.NoError(t, anna.Remove(ctx, space.ID, "app:ben"))
	require.ErrorIs(t, join("ben2", link), rest.ErrNoInvitation, "leaving first does not weaken a removal")
}

func TestALinkRaisesARoleInASpaceAndNeverLowersIt(t *testing.T) {
	t.Parallel()
	ctx, app, n := openSharing(t, "")
	anna, ben, roles := app.as("anna", n).Spaces(), app.as("ben", n), []rest.SpaceRole{"reader", "writer", "owner"}
	for had, role := range roles {
		for offered := range roles {
			space := app.share(n, "ben", string(role))
			must(ben.Spaces().SetMember(ctx, space.ID, "me", rest.SpaceMemberChange{Name: "Benny"}))
			code, want := must(anna.Invite(ctx, space.ID, rest.InvitationOptions{Role: roles[offered]})).Code, roles[max(had, offered)]
			require.Equal(t, want, must(ben.Spaces().Join(ctx, code, "")).Role)
			require.Equal(t, "Benny", must(anna.Members(ctx, space.ID))[1].Name)
			require.Equal(t, offered > had, len(must(anna.Invitations(ctx, space.ID))) == 0, "only a higher role uses the link up")
			require.Equal(t, want != "reader", errOf(ben.Put(ctx, "stock", oneKey(space.Prefix+"k", "1"))) == nil)
		}
	}
	for _, before := range []string{"reader", "owner"} {
		space := app.share(n, "ben", before)
		invite := func() string { return must(anna.Invite(ctx, space.ID, rest.InvitationOptions{Role: "owner"})).Code }
		earlier := invite()
		must(anna.SetMember(ctx, space.ID, "app:ben", rest.SpaceMemberChange{Role: "writer"}))
		require.EqualValues(t, "writer", must(ben.Spaces().Join(ctx, earlier, "")).Role)
		require.EqualValues(t, "owner", must(ben.Spaces().Join(ctx, invite(), "")).Role)
	}
}

func TestLimitsOfSpacesRefuseOneRequest(t *testing.T) {
	t.Parallel()
	ctx, app, n := openSharing(t, "spaces: 2, memberships: 3, space_members: 2, space_invitations: 1, shares_per_day: 6, ")
	anna, ben, eve := app.as("anna", n).Spaces(), app.as("ben", n).Spaces(), app.as("eve", n).Spaces()
	refused := func(limit string, err error) {
		t.Helper()
		require.ErrorIs(t, err, rest.ErrSpaceLimit)
		require.ErrorContains(t, err, "("+limit+")")
	}
	reader := rest.InvitationOptions{Role: "reader"}
	first, second := app.share(n, "ben", "reader"), app.share(n)
	refused("spaces", errOf(anna.Create(ctx, rest.SpaceOptions{})))
	refused("space_members", errOf(eve.Join(ctx, must(anna.Invite(ctx, first.ID, reader)).Code, "")))
	refused("space_invitations", errOf(anna.Invite(ctx, first.ID, reader)))
	must(ben.Create(ctx, rest.SpaceOptions{}))
	must(ben.Create(ctx, rest.SpaceOptions{}))
	code := must(anna.Invite(ctx, second.ID, reader)).Code
	refused("memberships", errOf(ben.Join(ctx, code, "")))
	require.NoError(t, ben.Remove(ctx, first.ID, "me"))
	must(ben.Join(ctx, code, ""))
	require.NoError(t, anna.Delete(ctx, first.ID))
	must(anna.Create(ctx, rest.SpaceOptions{}))
	refused("shares_per_day", errOf(anna.Invite(ctx, second.ID, reader)))
	require.NoError(t, anna.Remove(ctx, second.ID, "app:ben"))
	must(app.as("anna", n).EraseUser(ctx, "me"))
	refused("shares_per_day", errOf(anna.Create(ctx, rest.SpaceOptions{})))
}

func TestSpacesOfOneCreatorShareAQuota(t *testing.T) {
	t.Parallel()
	ctx, app, n := openSharing(t, "space_bytes: 100kB, content_space_bytes: 300kB, stored_bytes: 10kB, ")
	must(n.CreateTable(ctx, "photos", kv.TableOptions{Copies: 1}))
	first, second := app.share(n, "ben", "owner", "eve", "reader"), app.share(n)
	put := func(subject, table, key string, size int) error {
		return errOf(app.as(subject, n).Put(ctx, table, oneKey(key, text(size))))
	}
	require.NoError(t, put("eve", "comments", first.Prefix+"eve/1", 600))
	require.ErrorContains(t, put("eve", "comments", first.Prefix+"eve/2", 600), "a reader's keys")
	require.NoError(t, put("eve", "comments", first.Prefix+"eve/2", 10))
	require.NoError(t, put("anna", "comments", second.Prefix+"anna/1", 60_000))
	require.NoError(t, put("anna", "photos", second.Prefix+"1", 200_000))
	require.ErrorContains(t, put("ben", "stock", first.Prefix+"1", 60_000), "(space_bytes)")
	require.ErrorContains(t, put("ben", "photos", first.Prefix+"1", 200_000), "(content_space_bytes)")
	ben := app.as("ben", n)
	require.NoError(t, put("ben", "stock", must(ben.Spaces().Create(ctx, rest.SpaceOptions{})).Prefix+"1", 60_000))
	must(app.as("anna", n).Delete(ctx, "comments", []string{second.Prefix + "anna/1"}))
	require.NoError(t, put("ben", "stock", first.Prefix+"1", 60_000))

	var invented []string
	for i := range 15 {
		invented = append(invented, fmt.Sprint(first.Prefix, i, "/k"))
	}
	must(ben.Erase(ctx, "comments", invented))
	require.ErrorIs(t, errOf(ben.Erase(ctx, "comments", []string{first.Prefix + "eve/1"})), access.ErrQuotaExceeded)
	require.Equal(t, 2, must(ben.ErasePrefix(ctx, "comments", first.Prefix)))
}

func TestErasingAUserSparesTheSpacesOfOthers(t *testing.T) {
	t.Parallel()
	ctx, app, n := openSharing(t, "")
	shared, own, anna := app.share(n, "ben", "writer"), app.share(n), app.as("anna", n)
	for _, prefix := range []string{shared.Prefix, own.Prefix, "user/anna/", "user/anna2/", "bills/anna/"} {
		must(n.Put(ctx, "stock", oneKey(prefix+"k", "1")))
	}
	must(n.CreateTable(ctx, "photos", kv.TableOptions{Copies: 1}))
	must(anna.Put(ctx, "photos", oneKey(own.Prefix+"k", text(200_000))))
	require.ErrorIs(t, errOf(app.as("ben", n).EraseUser(ctx, "app:anna")), access.ErrForbidden)
	_, err := anna.EraseUser(ctx, "me")
	require.ErrorIs(t, err, rest.ErrLastOwner)
	require.ErrorContains(t, err, shared.ID)
	require.Len(t, must(anna.Spaces().List(ctx)), 2)

	must(anna.Spaces().SetMember(ctx, shared.ID, "app:ben", rest.SpaceMemberChange{Role: "owner"}))
	require.Equal(t, fmt.Sprintf("{app:anna [%s] [%s] [{stock user/anna/ 1}] [stock:bills/{sub}/]}", shared.ID, own.ID), fmt.Sprint(must(anna.EraseUser(ctx, "me"))))
	must(app.root.at(t, n, "").EraseUser(ctx, "app:anna"))
	awaitPairs(t, n, "stock", shared.Prefix+"k=1 user/anna2/k=1")
	await(t, func() bool { return must(n.Count(ctx, "members", kv.Query{Prefix: "deleted/"})) == 0 })
	require.Zero(t, must(n.Count(ctx, "photos", kv.Query{})))
	require.Zero(t, must(n.Count(ctx, "members", kv.Query{Key: "*anna*"})))
}

func TestRestoringSpacesEndsInvitationsAndMergingChangesNoMember(t *testing.T) {
	t.Parallel()
	ctx, app, n := openSharing(t, "")
	space, anna := app.share(n, "ben", "writer"), app.as("anna", n).Spaces()
	code := must(anna.Invite(ctx, space.ID, rest.InvitationOptions{Role: "owner"})).Code
	must(n.Put(ctx, "stock", oneKey(space.Prefix+"k", "1")))
	var backup bytes.Buffer
	require.NoError(t, n.Backup(ctx, &backup))
	require.NoError(t, anna.Remove(ctx, space.ID, "app:ben"))

	require.Len(t, must(n.Restore(ctx, bytes.NewReader(backup.Bytes()), kv.RestoreAs(kv.RestoreMerge))).Tables, 2)
	require.ErrorIs(t, errOf(app.as("ben", n).Get(ctx, "stock", space.Prefix+"k")), access.ErrForbidden)
	for _, target := range []*kvnode.Node{n, open(t, app.config("new"))} {
		must(target.Restore(ctx, bytes.NewReader(backup.Bytes()), kv.RestoreAs(kv.RestoreReplace), kv.RestoreOldMembers()))
		must(app.as("ben", target).Get(ctx, "stock", space.Prefix+"k"))
		require.ErrorIs(t, errOf(app.as("eve", target).Spaces().Join(ctx, code, "")), rest.ErrNoInvitation)
		require.Empty(t, must(app.as("anna", target).Spaces().Invitations(ctx, space.ID)))
		app.share(target, "eve", "reader")
	}
}

func TestSampleOfSpacesOpens(t *testing.T) {
	t.Parallel()
	ctx, app, n := openSharing(t, "spaces: 1, ")
	path, anna := inRepo("testdata/spaces/members-1.kvnode"), app.as("anna", n).Spaces()
	if *rewriteSpaces {
		require.NoError(t, anna.Delete(ctx, app.share(n).ID))
		must(anna.Invite(ctx, app.share(n, "ben", "writer").ID, rest.InvitationOptions{Role: "reader"}))
		file := must(os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600))
		require.NoError(t, errors.Join(n.Backup(ctx, file, kv.BackupTables("members")), file.Close()))
	}
	must(n.Restore(ctx, bytes.NewReader(must(os.ReadFile(path))), kv.RestoreAs(kv.RestoreReplace), kv.RestoreOldMembers()))
	space := must(anna.List(ctx))[0]
	require.Equal(t, "secret plan", space.Name)
	require.Equal(t, "BEN", must(anna.Members(ctx, space.ID))[1].Name)
	must(app.as("ben", n).Put(ctx, "stock", oneKey(space.Prefix+"k", "1")))
	require.ErrorIs(t, anna.Remove(ctx, space.ID, "me"), rest.ErrLastOwner)
	require.ErrorIs(t, errOf(anna.Create(ctx, rest.SpaceOptions{})), rest.ErrSpaceLimit)
}

package systemtest_test

import (
	"context"
	"fmt"
	"iter"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/server/health"
	"github.com/kvnode/kvnode/internal/users/spaces"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

func TestABlockedOwnerAdmitsNobodyAndIsNoSuccessor(t *testing.T) {
	t.Parallel()
	for _, entry := range []string{"", "eve", "'app:eve'"} { // without one, the cluster stores the block
		ctx, app := testContext(t), newSharingApp(t, "")
		cfg := app.config("a")
		log, logged := captureLog()
		cfg.Logger = log
		n := open(t, cfg)
		app.createTables(n)
		root, anna, id := app.root.at(t, n, ""), app.as("anna", n).Spaces(), app.share(n, "eve", "owner").ID
		block := func(user string, to bool) string {
			return fmt.Sprint(must(root.ChangeEndUser(ctx, user, rest.EndUserChange{Blocked: &to})).Warnings)
		}
		join := func(user, code string) error { return errOf(app.as(user, n).Spaces().Join(ctx, code, "")) }
		o := rest.InvitationOptions{Role: "owner"}
		ofEve, ofAnna := must(app.as("eve", n).Spaces().Invite(ctx, id, o)).Code, must(anna.Invite(ctx, id, o)).Code
		require.Contains(t, app.recoverSpace(n, "eve", id, `,"members":{"app:carl":"owner"},"changed_at_ms":1`), "present")

		if entry == "" {
			require.Equal(t, "[]", block("app:eve", true))
			require.Regexp(t, "end user changed.*app:eve.*blocked.{1,2}true", logged())
		} else {
			editUsers(t, app.file, "spaces: members", "blocked: ["+entry+"], spaces: members")
			must(n.Reload(ctx, cfg))
			require.Contains(t, block("app:eve", false), "the users file still blocks")
		}
		require.True(t, must(root.EndUsers(ctx, rest.EndUserQuery{Exceptions: true}))[0].Blocked)
		require.ErrorContains(t, errOf(app.as("eve", n).Spaces().List(ctx)), "is blocked")
		require.ErrorIs(t, join("mia", ofEve), spaces.ErrNoInvitation)
		require.Contains(t, app.recoverSpace(n, "carl", id, ""), "no_space")
		require.ErrorIs(t, anna.Remove(ctx, id, "app:anna"), spaces.ErrLastOwner)
		require.ErrorIs(t, errOf(anna.SetMember(ctx, id, "app:anna", rest.SpaceMemberChange{Role: "writer"})), spaces.ErrLastOwner)
		require.ErrorIs(t, errOf(root.EraseUser(ctx, "app:anna")), spaces.ErrLastOwner)

		require.Contains(t, block("app:anna", true), id)
		require.ErrorIs(t, join("mia", ofAnna), spaces.ErrNoInvitation)
		require.Equal(t, "[]", block("app:anna", false))
		require.NoError(t, join("mia", ofAnna))
		require.NoError(t, anna.Remove(ctx, id, "app:anna"))
	}
}

func TestABlockReachesReplicasAndDevices(t *testing.T) {
	t.Parallel()
	ctx, app, n := openSharing(t, "")
	block := func(user string, to bool) {
		must(app.root.at(t, n, "").ChangeEndUser(ctx, user, rest.EndUserChange{Blocked: &to}))
	}
	block("app:mallory", true)
	refusals := map[string]func(user string) error{}
	var watches []iter.Seq2[kv.Change, error]
	for name, dir := range map[string]string{"replica": "", "device": t.TempDir()} {
		r := serveReplica(t, kvnode.ReplicaConfig{
			Follow: []string{n.HTTPAddr()}, FollowToken: app.root.token, Tables: []string{"stock"}, UsersFile: app.file, DataDir: dir,
		})
		refusals[name] = func(user string) error {
			return errOf(app.as(user, r).Count(ctx, "stock", kv.Query{Prefix: "user/" + user + "/"}))
		}
		require.ErrorContains(t, errOf(app.as("mallory", r).Put(ctx, "stock", oneKey("user/mallory/k", "1"))), "is blocked", "at its start")
		require.ErrorContains(t, refusals[name]("mallory"), "is blocked", "at its start")
		watches = append(watches, must(app.as("eve", r).Watch(ctx, "stock", kv.Pattern{Key: "user/eve/*"})))
	}

	block("app:eve", true)
	for _, changes := range watches {
		var last error
		for _, err := range changes {
			last = err
		}
		require.ErrorContains(t, last, "is blocked")
	}
	for name, refusalOf := range refusals {
		// A replica forwards a watch to its node, which ends it before the replica has fetched the block.
		await(t, func() bool { return refusalOf("eve") != nil })
		require.ErrorContains(t, refusalOf("eve"), "is blocked", name)
		require.NoError(t, refusalOf("anna"), name)
	}
	block("app:eve", false)
	block("app:mallory", false)
	for _, refusalOf := range refusals {
		await(t, func() bool { return refusalOf("eve") == nil && refusalOf("mallory") == nil })
	}
}

func TestAWatchDoesNotWaitForAnotherTokenOfABlockedUser(t *testing.T) {
	t.Parallel()
	ctx, app, n := openSharing(t, "")
	token := app.issuer.Token(t, "eve", nil)
	eve := must(rest.NewClientWith(rest.ClientConfig{Addrs: []string{n.HTTPAddr()}, TokenFunc: func(context.Context) (string, error) { return token, nil }}))
	defer eve.Close()
	changes := must(eve.Watch(ctx, "stock", kv.Pattern{Key: "user/eve/*"}))
	must(app.root.at(t, n, "").ChangeEndUser(ctx, "app:eve", rest.EndUserChange{Blocked: new(true)}))
	var last error
	for _, err := range changes {
		last = err
	}
	require.ErrorContains(t, last, "is blocked")
}

func TestAHandOverToANewAccountStopsNoWriter(t *testing.T) {
	t.Parallel()
	ctx, app, n := openSignUp(t, "new_accounts: {percent: 1}")
	root, anna, mia := app.root.at(t, n, ""), app.as("anna", n).Spaces(), app.as("mia", n)
	establish := func(user string) { must(root.ChangeEndUser(ctx, user, rest.EndUserChange{Established: new(true)})) }
	put := func(user string, s rest.Space) error {
		return errOf(app.as(user, n).Put(ctx, "stock", oneKey(s.Prefix+"k", "1234")))
	}
	establish("app:anna")
	establish("app:ben")
	withBen, early, late := app.share(n, "mia", "owner", "ben", "writer"), app.share(n, "mia", "owner"), app.share(n, "mia", "owner")
	require.NoError(t, anna.Remove(ctx, withBen.ID, "app:anna"))
	require.NoError(t, anna.Remove(ctx, early.ID, "app:anna"))
	require.Empty(t, must(root.Status(ctx)).FullNewAccounts)

	ofEve := must(app.as("eve", n).Spaces().Create(ctx, rest.SpaceOptions{}))
	must(n.Put(ctx, "stock", oneKey(ofEve.Prefix+"all", text(8e6))))
	await(t, func() bool { return put("mia", early) != nil })
	require.Contains(t, fmt.Sprint(health.Check(must(health.Ask(ctx, root)), nil)[0].Warnings), "new accounts of the issuer app")
	require.NoError(t, anna.Remove(ctx, late.ID, "app:anna"))
	require.NoError(t, put("ben", withBen))
	require.NoError(t, put("mia", late))

	require.ErrorContains(t, put("mia", early), "as established")
	require.ErrorContains(t, mia.Spaces().TakeOver(ctx, withBen.ID, "me"), "as established")
	establish("app:mia")
	require.NoError(t, put("mia", early))
	require.NoError(t, mia.Spaces().TakeOver(ctx, withBen.ID, "me"))
}

func TestValuesInASpaceHaveTheLimitOfItsAccount(t *testing.T) {
	t.Parallel()
	ctx := testContext(t)
	app := newSharingApp(t, "value_bytes: 10kB, content_value_bytes: 10kB, ")
	n := open(t, app.config("a"))
	app.createTables(n)
	must(n.CreateTable(ctx, "photos", kv.TableOptions{Copies: 1}))
	ben, prefix := app.as("ben", n), app.share(n, "ben", "writer").Prefix+"ben/"
	set := func(user, size string) {
		must(app.root.at(t, n, "").ChangeEndUser(ctx, user, rest.EndUserChange{Limits: map[string]string{"value_bytes": size, "content_value_bytes": size}}))
	}
	set("app:anna", "200kB")
	for _, table := range []string{"comments", "photos", "stock"} {
		for name, put := range waysToPut(ctx, ben, table) {
			require.NoError(t, put(prefix+name, text(150_000)), "%s %s", table, name)
			require.ErrorContains(t, put(prefix+name+"+", text(200_001)), "values of 200kB", "%s %s", table, name)
		}
	}
	seen := must(ben.Get(ctx, "comments", prefix+"put"))
	must(ben.Save(ctx, "comments", seen, []byte(text(150_010))))
	must(ben.Save(ctx, "comments", seen, []byte(text(150_020))))
	require.ErrorContains(t, errOf(ben.Put(ctx, "stock", oneKey("user/ben/k", text(10_001)))), "values of 10kB")
	set("app:ben", "1MB")
	require.ErrorContains(t, errOf(ben.Put(ctx, "stock", oneKey(prefix+"k", text(200_001)))), "values of 200kB", "anna could not edit it")
	set("app:ben", "1kB")
	require.ErrorContains(t, errOf(ben.Put(ctx, "stock", oneKey(prefix+"k", text(1001)))), "values of 1kB")
}

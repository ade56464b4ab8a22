package systemtest_test

import (
	"bytes"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

const smallSpaces = "space_bytes: 100kB, content_space_bytes: 100kB, "

// fill takes more than half of smallSpaces.
func (app *sharingApp) fill(n *kvnode.Node, subject, table string, space rest.Space) error {
	return errOf(app.as(subject, n).Put(testContext(app.t), table, oneKey(space.Prefix+subject+"/k", space.ID+text(60_000))))
}

// handOver creates a space, makes ben an owner, and leaves. With a table, it first fills that.
func (app *sharingApp) handOver(n *kvnode.Node, giver, table string) rest.Space {
	ctx, spaces := testContext(app.t), app.as(giver, n).Spaces()
	space := must(spaces.Create(ctx, rest.SpaceOptions{}))
	must(app.as("ben", n).Spaces().Join(ctx, must(spaces.Invite(ctx, space.ID, rest.InvitationOptions{Role: "owner"})).Code, ""))
	if table != "" {
		require.NoError(app.t, app.fill(n, "ben", table, space))
	}
	require.NoError(app.t, spaces.Remove(ctx, space.ID, "me"))
	return space
}

func TestASpaceStopsCountingForWhoeverStopsOwningIt(t *testing.T) {
	t.Parallel()
	ctx, app, n := openSharing(t, "spaces: 1, "+smallSpaces)
	must(n.CreateTable(ctx, "photos", kv.TableOptions{Copies: 1}))
	demotion := rest.SpaceMemberChange{Role: "writer"}
	for way, end := range map[string]func(by *rest.Client, id string) error{
		"remove": func(by *rest.Client, id string) error { return by.Spaces().Remove(ctx, id, "app:anna") },
		"demote": func(by *rest.Client, id string) error {
			return errOf(by.Spaces().SetMember(ctx, id, "app:anna", demotion))
		},
		"erase": func(by *rest.Client, _ string) error { return errOf(by.EraseUser(ctx, "app:anna")) },
	} {
		callers := []*rest.Client{app.as("anna", n), app.root.at(t, n, "")}
		if way != "erase" {
			callers = append(callers, app.as(way+"2", n))
		}
		for i, by := range callers {
			customer := fmt.Sprint(way, i)
			given := app.share(n, customer, "owner")
			require.NoError(t, end(by, given.ID), customer)
			// After an erasure, she must log in again.
			token := app.issuer.Token(t, "anna", map[string]any{"iat": time.Now().Unix() + 1})
			app.clients["anna@"+n.HTTPAddr()] = tokenUser{token: token}.at(t, n, "")
			own := must(app.as(customer, n).Spaces().Create(ctx, rest.SpaceOptions{}))
			for _, space := range []rest.Space{given, own} {
				require.NoError(t, app.fill(n, customer, "stock", space), customer)
				require.NoError(t, app.fill(n, customer, "photos", space), customer)
				require.ErrorIs(t, app.fill(n, customer, "comments", space), access.ErrQuotaExceeded, customer)
			}
		}
	}
	app.share(n)
}

func TestOnlyItsOwnerPutsASpaceBesideThoseOfOthers(t *testing.T) {
	t.Parallel()
	ctx, app, n := openSharing(t, "spaces: 1, "+smallSpaces)
	ben, eve, root := app.as("ben", n).Spaces(), app.as("eve", n).Spaces(), app.root.at(t, n, "").Spaces()
	app.handOver(n, "anna", "")
	unwanted, own := app.handOver(n, "eve", ""), must(ben.Create(ctx, rest.SpaceOptions{}))
	require.ErrorContains(t, errOf(eve.Create(ctx, rest.SpaceOptions{})), "ask an owner of the space "+unwanted.ID+" to take it over")
	require.ErrorContains(t, ben.TakeOver(ctx, unwanted.ID, "me"), "delete one")
	require.NoError(t, ben.Delete(ctx, own.ID))
	for range 2 {
		require.NoError(t, ben.TakeOver(ctx, unwanted.ID, "me"))
	}

	next := must(eve.Create(ctx, rest.SpaceOptions{}))
	require.ErrorContains(t, root.TakeOver(ctx, next.ID, "app:ben"), "first give the user that role")
	must(root.SetMember(ctx, next.ID, "app:ben", rest.SpaceMemberChange{Role: "owner"}))
	require.ErrorIs(t, eve.TakeOver(ctx, next.ID, "app:ben"), access.ErrForbidden)
	require.NoError(t, root.TakeOver(ctx, next.ID, "app:ben"))
	must(eve.Create(ctx, rest.SpaceOptions{}))
}

func TestHandingSpacesOverExceedsNoQuota(t *testing.T) {
	t.Parallel()
	for _, table := range []string{"stock", "comments", "photos"} {
		ctx, app, n := openSharing(t, smallSpaces)
		must(n.CreateTable(ctx, "photos", kv.TableOptions{Copies: 1}))
		ben, first := app.as("ben", n), app.handOver(n, "anna", "")
		ofStranger := app.handOver(n, "eve", table)
		require.NoError(t, app.fill(n, "ben", table, first), "a stranger's space takes none of its room")

		second := app.handOver(n, "anna", table)
		require.ErrorIs(t, app.fill(n, "anna", table, app.share(n)), access.ErrQuotaExceeded, "it does not fit beside the first")
		require.NoError(t, ben.Spaces().TakeOver(ctx, second.ID, "me"))
		require.NoError(t, app.fill(n, "anna", table, app.share(n)))

		require.ErrorContains(t, ben.Spaces().TakeOver(ctx, ofStranger.ID, "me"), "space_bytes): first delete some keys")
		must(ben.Delete(ctx, table, []string{ofStranger.Prefix + "ben/k"}))
		require.NoError(t, ben.Spaces().TakeOver(ctx, ofStranger.ID, "me"))
	}
}

func TestSampleOfAHandedOverSpaceOpens(t *testing.T) {
	t.Parallel()
	ctx, app, n := openSharing(t, "spaces: 2, ")
	path, lost := inRepo("testdata/spaces/members-3.kvnode"), app.handOver(n, "anna", "")
	if _, err := os.Stat(path); err != nil && *rewriteSpaces {
		var backup bytes.Buffer
		require.NoError(t, n.Backup(ctx, &backup, kv.BackupTables("members")))
		require.NoError(t, os.WriteFile(path, backup.Bytes(), 0o600))
		return
	}
	must(n.Restore(ctx, bytes.NewReader(must(os.ReadFile(path))), kv.RestoreAs(kv.RestoreReplace), kv.RestoreOldMembers()))
	require.Contains(t, app.recoverSpace(n, "anna", lost.ID, `,"members":{"app:ben":"owner"},"changed_at_ms":1`), "present")
	require.Contains(t, app.recoverSpace(n, "ben", lost.ID, ""), "present")
	require.NoError(t, app.as("anna", n).Spaces().Remove(ctx, lost.ID, "me"))
	third := app.handOver(n, "anna", "")
	app.share(n)
	require.ErrorContains(t, errOf(app.as("anna", n).Spaces().Create(ctx, rest.SpaceOptions{})), third.ID, "ben has the sample's and the recovered one")
}

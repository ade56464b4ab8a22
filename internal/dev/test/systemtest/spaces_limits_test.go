package systemtest_test

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// editUsers replaces some text in a users file.
func editUsers(t *testing.T, path, old, next string) {
	t.Helper()
	require.NoError(t, os.WriteFile(path, []byte(strings.Replace(string(must(os.ReadFile(path))), old, next, 1)), 0o600))
}

func TestDeletedSpacesCountPermanently(t *testing.T) {
	t.Parallel()
	ctx, app := testContext(t), newSharingApp(t, "deleted_spaces: 2, ")
	cfg := app.config("a")
	n := open(t, cfg)
	app.createTables(n)
	anna := app.as("anna", n)
	for range 2 {
		require.NoError(t, anna.Spaces().Delete(ctx, app.share(n).ID))
	}
	must(anna.EraseUser(ctx, "me"))
	require.ErrorContains(t, errOf(anna.Spaces().Create(ctx, rest.SpaceOptions{})), "(deleted_spaces)")
	editUsers(t, app.file, "deleted_spaces: 2", "deleted_spaces: 3")
	must(n.Reload(ctx, cfg))
	app.share(n)
}

func TestLongInvitationsToSpacesCountAfterTheyEnd(t *testing.T) {
	t.Parallel()
	ctx, app := testContext(t), newSharingApp(t, "shares_per_day: 2, ")
	n := open(t, app.config("a"))
	app.createTables(n)
	space, anna := app.share(n), app.as("anna", n).Spaces()
	long := rest.InvitationOptions{Role: "reader", TTL: "8d"}
	for range 20 {
		require.NoError(t, anna.Revoke(ctx, space.ID, must(anna.Invite(ctx, space.ID, long)).ID))
		for account, err := range n.Scan(ctx, "members", kv.Query{Prefix: "account/"}) { // as if a day had passed
			require.NoError(t, err)
			must(n.Put(ctx, "members", oneKey(account.Key, strings.Replace(string(account.Value), `"shares"`, `"past"`, 1))))
		}
	}
	require.ErrorContains(t, errOf(anna.Invite(ctx, space.ID, long)), "a ttl of over 7 days")
	must(anna.Invite(ctx, space.ID, rest.InvitationOptions{Role: "reader"}))
}

func TestMarksInAllSpacesOfOneCreatorCountTogether(t *testing.T) {
	t.Parallel()
	ctx, app, n := openSharing(t, "space_bytes: 100kB, ") // which allows 15 marks
	first, second, anna := app.share(n), app.share(n), app.as("anna", n)
	erase := func(table string, space rest.Space, count int) error {
		keys := make([]string, count)
		for i := range keys {
			keys[i] = fmt.Sprint(space.Prefix, i, "/k")
		}
		return errOf(anna.Erase(ctx, table, keys))
	}
	require.ErrorIs(t, erase("comments", first, 16), access.ErrQuotaExceeded)
	require.NoError(t, erase("comments", first, 15))
	require.ErrorIs(t, erase("stock", second, 1), access.ErrQuotaExceeded)
	require.ErrorIs(t, errOf(anna.Put(ctx, "stock", oneKey(second.Prefix+"k", text(96_000)))), access.ErrQuotaExceeded)
	must(anna.Put(ctx, "stock", oneKey(second.Prefix+"k", text(90_000))))
}

package systemtest_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/dev/test/issuertest"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// launch is a node whose issuer says nothing about new accounts. Its chunk store of 20 MB stands for all its room.
type launch struct {
	*sharingApp

	ctx       context.Context //nolint:containedctx // that of the test
	cfg       kvnode.Config
	node      *kvnode.Node
	numPhotos int
}

func newLaunch(t *testing.T, fields string) *launch {
	t.Helper()
	app := &sharingApp{t: t, issuer: issuertest.New(t), root: newTokenUser("root", "admin"), clients: map[string]*rest.Client{}}
	app.file = fileWith(t, usersText(app.root)+app.issuer.Section(fields+"write: ['photos:user/{sub}/'], limits: {"+unthrottled+"}"))
	l := &launch{sharingApp: app, ctx: testContext(t), cfg: app.config("a")}
	l.cfg.Content.MaxBytes = 20e6
	l.node = open(t, l.cfg)
	must(l.node.CreateTable(l.ctx, "members", kv.TableOptions{Consistency: kv.Strong}))
	must(l.node.CreateTable(l.ctx, "photos", kv.TableOptions{Copies: 1}))
	return l
}

func (l *launch) restart() {
	require.NoError(l.t, l.node.Close(l.ctx))
	l.node = open(l.t, l.cfg)
}

func (l *launch) upload(subject, prefix string, size int) error {
	l.numPhotos++
	return errOf(l.as(subject, l.node).PutFrom(l.ctx, "photos", fmt.Sprint(prefix, l.numPhotos), distinctPhoto(l.numPhotos, size)))
}

func (l *launch) spaceOf(subject string) string {
	return must(l.as(subject, l.node).Spaces().Create(l.ctx, rest.SpaceOptions{})).AuthorPrefix
}

func privatePrefixOf(subject string) string { return "user/" + subject + "/" }

// fill lets four new accounts upload until they are refused, and returns the last refusal.
func (l *launch) fill(prefixOf func(subject string) string) (refusal error) {
	for i := range 4 {
		subject := fmt.Sprint("eve", i)
		prefix := prefixOf(subject)
		for refusal = nil; refusal == nil; {
			refusal = l.upload(subject, prefix, 500_000>>i)
		}
		require.ErrorIs(l.t, refusal, access.ErrQuotaExceeded)
	}
	return refusal
}

const photosInSpaces = "spaces: members, authored: [photos], "

func TestByDefaultNewAccountsLeaveRoomForEstablishedOnes(t *testing.T) {
	t.Parallel()
	for name, establish := range map[string]func(*testing.T) (l *launch, annas string){
		"marked by the operator": func(t *testing.T) (*launch, string) {
			t.Helper()
			l := newLaunch(t, photosInSpaces)
			must(l.root.at(t, l.node, "").ChangeEndUser(l.ctx, "app:anna", rest.EndUserChange{Established: new(true)}))
			return l, l.spaceOf("anna")
		},
		"keys from before ages were recorded": func(t *testing.T) (*launch, string) {
			t.Helper()
			l := newLaunch(t, photosInSpaces)
			must(l.node.Put(l.ctx, "photos", oneKey("user/anna/old", "1")))
			l.restart()
			retryUntil(t, nil, func() error { return errOf(l.as("anna", l.node).Spaces().List(l.ctx)) })
			return l, "user/anna/"
		},
		"an issuer without spaces": func(t *testing.T) (*launch, string) {
			t.Helper()
			l := newLaunch(t, "")
			require.NoError(t, l.upload("anna", "user/anna/", 1000))
			l.restart()
			return l, "user/anna/"
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l, annas := establish(t)
			require.NoError(t, l.upload("anna", annas, 1e6))
			prefixOf := privatePrefixOf
			if strings.HasPrefix(annas, "space/") {
				prefixOf = l.spaceOf
			}
			require.ErrorContains(t, l.fill(prefixOf), "(new_accounts)")
			require.NoError(t, l.upload("anna", annas, 1e6))
		})
	}
}

func TestALaunchHasAllTheRoom(t *testing.T) {
	t.Parallel()
	for _, fields := range []string{photosInSpaces, ""} {
		l := newLaunch(t, fields)
		require.NotContains(t, l.fill(privatePrefixOf).Error(), "new_accounts")
		require.Greater(t, must(l.node.ContentStatus(l.ctx))[0].Bytes, int64(14e6), fields)
	}
}

func TestAccountsThatHaveAgedAreProtected(t *testing.T) {
	t.Parallel()
	l := newLaunch(t, photosInSpaces)
	annas := l.spaceOf("anna")
	const eightDays = 8 * 24 * 3600 * 1000
	for row, err := range l.node.Scan(l.ctx, "members", kv.Query{Prefix: "profile/"}) {
		require.NoError(t, err)
		var since int64
		must(fmt.Sscanf(string(row.Value), `{"since_ms":%d}`, &since))
		must(l.node.Put(l.ctx, "members", oneKey(row.Key, fmt.Sprintf(`{"since_ms":%d}`, since-eightDays))))
	}
	l.restart()
	require.NoError(t, l.upload("anna", annas, 1e6))
	require.ErrorContains(t, l.fill(l.spaceOf), "(new_accounts)")
	require.NoError(t, l.upload("anna", annas, 1e6))
}

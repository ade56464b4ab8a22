package systemtest_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/dev/feedtest"
	"github.com/kvnode/kvnode/internal/dev/test/issuertest"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// fillSpaces writes the rows of 20,000 spaces with five users each. Each creator has twenty, which is the most.
func fillSpaces(ctx context.Context, n *kvnode.Node) (ids []string) {
	var rows []kv.KV
	for i := range 20_000 {
		id := strings.Map(func(digit rune) rune { return digit - '0' + 'a' }, fmt.Sprintf("%020d", i))
		ids = append(ids, id)
		rows = append(rows, oneKey("space/"+id, fmt.Sprintf(`{"name":"A plan","account":"%032d","members":5,"owners":5}`, i/20))...)
		for j := range 5 {
			user := fmt.Sprint("app:u", 5*i+j)
			rows = append(rows, slices.Concat(oneKey("member/"+id+"/"+user, `{"role":"owner"}`), oneKey("user/"+user, `{"spaces":1}`))...)
		}
	}
	for batch := range slices.Chunk(rows, 2000) {
		must(n.Put(ctx, "members", batch))
	}
	return ids
}

// BenchmarkSpaces has 100,000 users in 20,000 spaces. For get and save, it reports the median ratio of paired
// requests: by a member of 500 spaces, and by a user whose issuer has no spaces, with one prefix from a claim. It then changes
// a member beside the open feeds of other users, and reports how soon that member's feed has it, and what the others are sent.
func BenchmarkSpaces(b *testing.B) {
	ctx, app, root, cfg := b.Context(), issuertest.New(b), newTokenUser("root", "admin"), configWithDir(b, "a", b.TempDir())
	withClaims := strings.NewReplacer("issuers:\n", "", "name: app", "name: web", "audience: kvnode", "audience: web").Replace(
		app.Section("write: ['notes:user/{sub}/'], limits: {" + unthrottled + "}"))
	cfg.UsersFile = filepath.Join(b.TempDir(), "users.yaml")
	users := usersText(root) + app.Section("spaces: members, shared: [notes], authored: [comments], limits: {"+unthrottled+"}") + withClaims
	require.NoError(b, os.WriteFile(cfg.UsersFile, []byte(users), 0o600))
	n := must(kvnode.Open(ctx, cfg))
	b.Cleanup(func() { require.NoError(b, n.Close(context.Background())) })
	must(n.CreateTable(ctx, "members", kv.TableOptions{Consistency: kv.Strong}))
	for _, table := range []string{"notes", "comments"} {
		must(n.CreateTable(ctx, table, kv.TableOptions{Type: kv.OrderedSet, Handler: "json-merge", Storage: kv.InMemory}))
	}
	login := func(token string) *rest.Client {
		client := must(rest.NewClientWith(rest.ClientConfig{Addrs: []string{n.HTTPAddr()}, Token: token, Patience: testTimeout}))
		b.Cleanup(client.Close)
		return client
	}
	ids, admin := fillSpaces(ctx, n), login(root.token).Spaces()
	for _, id := range ids[:500] {
		must(admin.SetMember(ctx, id, "app:anna", rest.SpaceMemberChange{Role: "writer"}))
		must(n.Put(ctx, "notes", oneKey("space/"+id+"/k", "{}")))
	}
	subject := strings.Repeat("s", 21) // the keys have the same length
	must(n.Put(ctx, "notes", oneKey("user/"+subject+"/k", "{}")))
	clients := []*rest.Client{login(app.Token(b, subject, map[string]any{"aud": "web"})), login(app.Token(b, "anna", nil))}
	seen := []kv.Entry{must(clients[0].Get(ctx, "notes", "user/"+subject+"/k")), must(clients[1].Get(ctx, "notes", "space/"+ids[499]+"/k"))}
	edits, padding := 0, text(1000)
	b.Run("save", func(b *testing.B) {
		reportPairedRatio(b, 1, func(i int) {
			edits++
			seen[i] = must(clients[i].Save(ctx, "notes", seen[i], fmt.Appendf(nil, `{"n":%d,"text":%s}`, edits, padding)))
		})
	})
	b.Run("get", func(b *testing.B) {
		reportPairedRatio(b, 1, func(i int) { must(clients[i].Get(ctx, "notes", seen[i].Key)) })
	})

	for _, numOthers := range []int{0, 500} {
		b.Run(fmt.Sprint("change/other-feeds=", numOthers), func(b *testing.B) {
			feeds := make([]*feedtest.Reader, 1+numOthers)
			for i := range feeds {
				var err error
				feeds[i], _, err = feedOf(ctx, b, login(app.Token(b, fmt.Sprint("u", i), nil)))
				require.NoError(b, err)
				feeds[i].CatchUp(feedtest.NewCopy("comments"))
			}
			var took []time.Duration
			b.ReportAllocs()
			for b.Loop() {
				began := time.Now()
				must(admin.SetMember(ctx, ids[0], "app:u0", rest.SpaceMemberChange{Role: []rest.SpaceRole{"reader", "owner"}[len(took)%2]}))
				nextSection(feeds[0], feed.Alter)
				took = append(took, time.Since(began))
			}
			sent := 0
			for _, f := range feeds[1:] {
				sent += len(f.Sync())
			}
			slices.Sort(took)
			b.ReportMetric(took[len(took)/2].Seconds()*1000, "median-ms")
			b.ReportMetric(float64(sent), "sections-to-others")
			b.ReportMetric(float64(must(n.Status(ctx)).Memory.Uses["indexes"])/(1<<20), "MiB-of-members")
		})
	}
}

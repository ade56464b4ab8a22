package systemtest_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/dev/test/issuertest"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// signUps is a node at which every end user has a prefix in all tables.
type signUps struct {
	*kvnode.Node

	t    *testing.T
	cfg  kvnode.Config
	app  *issuertest.Issuer
	root tokenUser
}

func openSignUps(t *testing.T, cfg kvnode.Config, limits string) signUps {
	t.Helper()
	s := signUps{t: t, cfg: cfg, app: issuertest.New(t), root: newTokenUser("root", "admin")}
	s.cfg.UsersFile = fileWith(t, usersText(s.root)+s.app.Section("write: ['*:{sub}/'], limits: {"+limits+", "+unthrottled+"}"))
	s.Node = open(t, s.cfg)
	return s
}

func (s signUps) as(subject string) *rest.Client {
	return endUser(s.t, s.app, subject).at(s.t, s.Node, "")
}

func (s signUps) page(path string) string {
	return sendRaw(s.t, s.Node, "GET "+path, "Authorization: Bearer "+s.root.token).body
}

func distinctPhoto(seed, size int) io.Reader {
	return io.LimitReader(rand.NewChaCha8([32]byte{byte(seed)}), int64(size))
}

// untilOverQuota repeats a write, which must be refused within so many times.
func untilOverQuota(t *testing.T, times int, write func(i int) error) (err error) {
	t.Helper()
	for i := 0; i < times && err == nil; i++ {
		err = write(i)
	}
	require.ErrorIs(t, err, access.ErrQuotaExceeded)
	return err
}

func TestReplacedAndRefusedUploadsCountForTheirUser(t *testing.T) {
	t.Parallel()
	ctx, s := testContext(t), openSignUps(t, local(t, "a"), "content_stored_bytes: 2MiB, content_value_bytes: 1500kB")
	must(s.CreateTable(ctx, "photos", kv.TableOptions{Copies: 1}))
	eve, mallory, anna := s.as("eve"), s.as("mallory"), s.as("anna")
	err := untilOverQuota(t, 6, func(i int) error { return errOf(eve.PutFrom(ctx, "photos", "eve/1", distinctPhoto(i, 500_000))) })
	require.ErrorContains(t, err, "try again later")
	must(eve.Delete(ctx, "photos", []string{"eve/1"}))
	for i := range 10 {
		require.Error(t, errOf(mallory.PutFrom(ctx, "photos", "mallory/1", distinctPhoto(100+i, 1_600_000))))
	}
	require.Less(t, must(s.Status(ctx)).Content.Bytes, int64(6<<20))
	for range 8 { // the same chunks leave no garbage
		must(anna.PutFrom(ctx, "photos", "anna/1", distinctPhoto(200, 500_000), rest.WithTTL(time.Hour)))
	}
}

func TestACollectionGivesAUserRoomAgain(t *testing.T) {
	t.Parallel()
	cfg := local(t, "a")
	cfg.Content.Interval, cfg.Content.Grace = 50*time.Millisecond, 50*time.Millisecond
	ctx, s := testContext(t), openSignUps(t, cfg, "content_stored_bytes: 1MiB")
	must(s.CreateTable(ctx, "photos", kv.TableOptions{Copies: 1}))
	anna := s.as("anna")
	for i := range 3 {
		require.Eventually(t, func() bool {
			return errOf(anna.PutFrom(ctx, "photos", "anna/1", distinctPhoto(i, 900_000))) == nil
		}, time.Minute, 100*time.Millisecond)
	}
}

func TestHistoryCountsForItsUserAlsoAfterARestart(t *testing.T) {
	t.Parallel()
	ctx, s := testContext(t), openSignUps(t, onDisk(t, "a", t.TempDir()), "stored_bytes: 1MiB")
	must(s.CreateTable(ctx, "notes", kv.TableOptions{Documents: true}))
	eve := s.as("eve")
	var keys []string
	err := untilOverQuota(t, 8, func(i int) error {
		keys = append(keys, fmt.Sprint("eve/", i))
		written, err := eve.Put(ctx, "notes", oneKey(keys[i], text(200_000)))
		for n := 0; n < 2 && err == nil; n++ {
			_, err = eve.Put(ctx, "notes", oneKey(keys[i], strconv.Itoa(n)), rest.WithContext(written.Contexts[0]))
		}
		return err
	})
	require.ErrorContains(t, err, "delete the keys that have conflicts")
	require.Less(t, must(s.Status(ctx)).HistoryBytes, int64(1500_000))
	require.Contains(t, s.page("/metrics"), `kvnode_end_user_refusals_total{limit="stored_bytes"} 1`)
	must(s.as("anna").Put(ctx, "notes", oneKey("anna/1", text(200_000))))

	require.NoError(t, s.Close(context.WithoutCancel(ctx)))
	s.Node = open(t, s.cfg)
	eve = s.as("eve")
	require.ErrorIs(t, errOf(eve.Put(ctx, "notes", oneKey("eve/new", "1"))), access.ErrQuotaExceeded)
	must(eve.Delete(ctx, "notes", keys))
	require.Eventually(t, func() bool { return errOf(eve.Put(ctx, "notes", oneKey("eve/new", text(1_040_000)))) == nil }, time.Minute, 100*time.Millisecond)
}

func TestLargePrefixesLeaveRoomForSmallOnesAndForTheUsersFile(t *testing.T) {
	t.Parallel()
	cfg := local(t, "a")
	cfg.MaxMemory = 256 << 20
	ctx, s := testContext(t), openSignUps(t, cfg, "stored_bytes: 16MiB")
	must(s.CreateTable(ctx, "notes", kv.TableOptions{Handler: "text-merge", AcceptOldWrites: true}))
	eve, anna, large := s.as("eve"), s.as("anna"), bytes.Repeat([]byte("x"), 1<<20)
	fill := func(prefix string, mib int) (keys []string) {
		for i := range mib {
			keys = append(keys, fmt.Sprint(prefix, i))
			must(s.Put(ctx, "notes", []kv.KV{{Key: keys[i], Value: large}}))
		}
		return keys
	}
	fill("old/", 66)
	require.Contains(t, s.page("/v1/cluster/health"), "the largest are notes:old/ (66.0 MiB)")

	err := untilOverQuota(t, 8, func(i int) error {
		return errOf(eve.Put(ctx, "notes", []kv.KV{{Key: fmt.Sprint("eve/", i), Value: large}}))
	})
	require.ErrorContains(t, err, "short of space")
	require.Contains(t, s.page("/metrics"), `kvnode_end_user_refusals_total{limit="room"} 1`, "the client has not tried again")
	fill("more/", 2)
	must(anna.Put(ctx, "notes", oneKey("anna/1", text(100_000))))

	ofOperator := fill("operator", 16)
	send := func() push.Answer {
		w := push.Write{Device: push.DeviceID{1}, Number: 1, Mark: 1, Table: "notes", Key: "anna/2", Value: []byte("1"), IsNew: true}
		return must(push.Via(anna).Send(ctx, push.Request{Writes: []push.Write{w}}))[0]
	}
	require.Equal(t, push.Later, send().Outcome)
	require.Contains(t, s.page("/v1/cluster/health"), "end users cannot add data")
	must(anna.Put(ctx, "notes", oneKey("anna/1", text(99_000))))
	number := uint64(1)
	require.Eventually(t, func() bool { // deletes under a watermark that never rises
		number++
		w := push.Write{Device: push.DeviceID{2}, Number: number, Mark: 1, Table: "notes", Key: fmt.Sprintf("eve/%0900d", number), IsDelete: true}
		return strings.Contains(must(push.Via(eve).Send(ctx, push.Request{Writes: []push.Write{w}}))[0].Message, "too many receipts")
	}, time.Minute, 10*time.Millisecond)
	require.Less(t, number, uint64(2000), "4 MiB of receipts do not fit")
	must(s.Delete(ctx, "notes", ofOperator))
	require.Eventually(t, func() bool { return send().Outcome == push.Delivered }, time.Minute, 50*time.Millisecond)
}

func TestLargePrefixesLeaveRoomInTheChunkStore(t *testing.T) {
	t.Parallel()
	cfg := local(t, "a")
	cfg.Content.MaxBytes = 8 << 20
	ctx, s := testContext(t), openSignUps(t, cfg, "content_stored_bytes: 1GiB")
	must(s.CreateTable(ctx, "photos", kv.TableOptions{Copies: 1}))
	eve := s.as("eve")
	err := untilOverQuota(t, 20, func(i int) error {
		return errOf(eve.PutFrom(ctx, "photos", fmt.Sprint("eve/", i), distinctPhoto(i, 400_000)))
	})
	require.ErrorContains(t, err, "short of space")
	require.Contains(t, s.page("/v1/cluster/health"), "photos:eve/")
	must(s.as("anna").PutFrom(ctx, "photos", "anna/1", distinctPhoto(100, 50_000)))
	must(s.PutFrom(ctx, "photos", "logo", distinctPhoto(101, 1<<20)))
}

func TestOnlyOperatorsGetAnOperatorsAdvice(t *testing.T) {
	t.Parallel()
	ctx, s := testContext(t), openSignUps(t, local(t, "a"), "streams: 8")
	request := push.Request{Writes: []push.Write{{Device: push.DeviceID{1}, Number: 1, Mark: 1, Table: "none", Key: "anna/1", IsNew: true}}}
	root, anna := s.root.at(t, s.Node, ""), s.as("anna")
	require.ErrorContains(t, errOf(root.Get(ctx, "none", "anna/1")), "kvnode table create")
	require.NotContains(t, errOf(anna.Get(ctx, "none", "anna/1")).Error(), "kvnode")
	require.Contains(t, must(push.Via(root).Send(ctx, request))[0].Message, "--accept-old-writes")
	require.Equal(t, `table "none" does not exist: discard the write`, must(push.Via(anna).Send(ctx, request))[0].Message)
}

func TestTypingInALongTextIsChargedWhatItsMergesTake(t *testing.T) {
	t.Parallel()
	ctx, cfg, app := testContext(t), local(t, "a"), issuertest.New(t)
	// The burst is 900 ms. By their bytes alone, these merges would count as more than 1,200.
	root := newTokenUser("root", "admin")
	cfg.UsersFile = fileWith(t, usersText(root)+app.Section("write: [notes], limits: {cpu_percent: 3}"))
	n := open(t, cfg)
	must(n.CreateTable(ctx, "notes", kv.TableOptions{Documents: true, Storage: kv.InMemory, HandlerConfig: new(`{"/note":"prose"}`)}))
	var lines strings.Builder
	for i := range 5000 {
		fmt.Fprintf(&lines, `line %d of a text\n`, i)
	}
	must(n.Put(ctx, "notes", oneKey("k", `{"note":"<`+lines.String()+`>"}`)))
	anna := endUser(t, app, "anna").at(t, n, "")
	for range 30 {
		seen := must(n.Get(ctx, "notes", "k"))
		must(n.Save(ctx, "notes", seen, bytes.Replace(seen.Value, []byte("<"), []byte("x<"), 1)))
		must(anna.Save(ctx, "notes", seen, bytes.Replace(seen.Value, []byte(">"), []byte("y>"), 1)))
	}
	require.Contains(t, string(must(n.Get(ctx, "notes", "k")).Value), strings.Repeat("y", 30))
	require.Contains(t, signUps{Node: n, t: t, root: root}.page("/metrics"), `kvnode_end_user_refusals_total{limit="cpu_percent"} 0`)
}

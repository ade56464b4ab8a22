package memorytest_test

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

var newAccountsDuration = flag.Duration("new-accounts", 0, "how long 200 new accounts load a node; without it, that test is skipped") //nolint:gochecknoglobals // a flag

func TestNewAccountsDoNotStopAnEstablishedUser(t *testing.T) {
	if *newAccountsDuration == 0 {
		t.Skip("run `.ci/run new-accounts`")
	}
	c, run := goLive(t)
	signUp := func(subject string) abuser {
		token := run("user issuer sign app " + subject)
		client := c.clientAt(t, 0, token)
		space, err := client.Spaces().Create(t.Context(), rest.SpaceOptions{})
		require.NoError(t, err)
		return abuser{Client: client, addr: c.nodes[0].http, token: token, prefix: space.AuthorPrefix}
	}
	anna, large := signUp("anna"), randomText(1e6)
	run("user limit app:anna --established")
	for key, value := range map[string][]byte{"1": large, "2": large, "3": large, "list": []byte("{}")} {
		require.NoError(t, errOf(anna.Put(t.Context(), "lists", []kv.KV{{Key: anna.prefix + key, Value: value}})))
	}
	var accounts []abuser
	for i := range 200 {
		accounts = append(accounts, signUp(fmt.Sprint("eve", i)))
	}

	ctx, stop := context.WithTimeout(t.Context(), *newAccountsDuration)
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	for i, eve := range accounts {
		running.Go(func() { eve.useAllLimits(ctx, i, large) })
	}
	var most newUsage
	root := c.clientAt(t, 0, strings.TrimPrefix(c.login, "Bearer "))
	running.Go(func() { most = highestNewUsage(ctx, t, root) })
	var times []time.Duration
	for round := 0; wait.Sleep(ctx, time.Second); round++ {
		client, began := c.clientAt(t, 0, anna.token), time.Now()
		if err := workInSpace(t.Context(), client, anna.prefix, round); err != nil {
			t.Errorf("round %d, after %v: %v", round, time.Since(began), err)
		}
		client.Close()
		if took := time.Since(began); took > 5*time.Second {
			t.Logf("round %d took %v, until %s", round, took, time.Now().Format(time.TimeOnly))
		}
		times = append(times, time.Since(began))
	}
	running.Wait()

	slices.Sort(times)
	t.Logf("%d rounds took %v in the median, and at most %v", len(times), times[len(times)/2], times[len(times)-1])
	c.checkPeaks(t)
	t.Logf("the new accounts kept up to %d MiB in tables, and %d MiB of chunks\n%s", most.stored/mib, most.content/mib, run("user top --limit 5"))
	require.Greater(t, most.stored, int64(*limitMiB)*mib/8, "they have not used their room")
	require.Less(t, most.stored, int64(*limitMiB)*mib/3)
	require.InDelta(t, 400*mib, most.content, 60*mib)
}

// newUsage is what all new accounts keep in tables and in chunks.
type newUsage struct{ stored, content int64 }

// highestNewUsage samples the usage until ctx is done. The end alone would tell little, since presence expires.
func highestNewUsage(ctx context.Context, t *testing.T, root *rest.Client) (most newUsage) {
	t.Helper()
	for wait.Sleep(ctx, 5*time.Second) {
		users, err := root.EndUsers(ctx, rest.EndUserQuery{Limit: 1000})
		status, statusErr := root.Status(ctx)
		if err := errors.Join(err, statusErr); err != nil {
			t.Logf("no sample: %v", err)
			continue
		}
		var now newUsage
		for _, u := range slices.DeleteFunc(users, func(u rest.EndUser) bool { return !u.New }) {
			now.stored += u.StoredBytes
			now.content += u.ContentBytes
		}
		t.Logf("new accounts keep %d MiB in tables, and %d MiB of chunks; memory: %+v", now.stored/mib, now.content/mib, *status.Memory)
		most = newUsage{max(most.stored, now.stored), max(most.content, now.content)}
	}
	return most
}

// goLive starts a node with the issuer and the tables of the manual, its own signing key, and a table for uploads.
// run returns the output of an administrator's command.
func goLive(t *testing.T) (c *cluster, run func(arguments string) string) {
	t.Helper()
	page, err := os.ReadFile("../../../../docs/start/going-live.md")
	require.NoError(t, err)
	manual := strings.NewReplacer("\\\n", "", "\nkvnode ", "\n").Replace(string(page))
	users, tokenFile := filepath.Join(t.TempDir(), "users.yaml"), filepath.Join(t.TempDir(), "token")
	env := []string{"KVNODE_USERS=" + users}
	run = func(arguments string) string {
		var said bytes.Buffer
		cmd := exec.CommandContext(t.Context(), "sh", "-c", `"$0" `+arguments, *program)
		cmd.Env, cmd.Stderr = env, &said
		out, err := cmd.Output()
		require.NoError(t, err, "%s: %s", arguments, &said)
		return strings.TrimSpace(string(out))
	}
	token := run("user add root --admin '*' --token")
	require.NoError(t, os.WriteFile(tokenFile, []byte(token), 0o600))
	addIssuer := regexp.MustCompile(`(?m)^user issuer add .*`).FindString(manual)
	require.NotContains(t, addIssuer, "--new-accounts", "the manual relies on the default")
	run(addIssuer + " --dev --shared photos")
	c = startWith(t, func(c *cluster) {
		c.names, c.flags = []string{"a"}, []string{"--users", users, "--content-max-bytes", "1GiB"}
		c.login, c.tokenFile = "Bearer "+token, tokenFile
		c.prepare = func() {
			env = append(env, "KVNODE_ADDR="+c.nodes[0].http, "KVNODE_TOKEN_FILE="+tokenFile)
			root := c.clientAt(t, 0, token)
			await(t, time.Minute, "the node serves", func() error { return errOf(root.CreateTable(t.Context(), "photos", kv.TableOptions{Copies: 1})) })
			for _, line := range regexp.MustCompile(`(?m)^table create .*`).FindAllString(manual, -1) {
				run(line)
			}
			// The pushes of this test do not take the table's ID from a feed.
			run("table alter lists --accept-old-writes")
		}
	})
	return c, run
}

func randomText(size int64) []byte {
	random, _ := io.ReadAll(noise("text", 0, size/2-1))
	return fmt.Appendf(nil, `"%x"`, random)
}

// workInSpace opens a feed, saves two edits of one entry, pushes a document, uploads a photo and announces its presence.
func workInSpace(ctx context.Context, anna *rest.Client, prefix string, round int) error {
	ctx, cancel := context.WithTimeout(ctx, time.Duration(*slowdown)*5*time.Second)
	defer cancel()
	frames, err := anna.OpenFeed(ctx, feed.Request{IsDevice: true, Tables: feed.Selection{"presence"}})
	if err != nil {
		return fmt.Errorf("feed: %w", err)
	}
	defer func() { _ = frames.Close() }()
	seen, err := anna.Get(ctx, "lists", prefix+"list")
	if err != nil {
		return fmt.Errorf("read: %w", err)
	}
	for _, side := range []string{"left", "right"} {
		if _, err := anna.Save(ctx, "lists", seen, withMember(seen.Value, side+strconv.Itoa(round), "1")); err != nil {
			return fmt.Errorf("save: %w", err)
		}
	}
	merged, err := anna.Get(ctx, "lists", prefix+"list")
	if err == nil && bytes.Count(merged.Value, fmt.Appendf(nil, `t%d"`, round)) != 2 {
		return fmt.Errorf("the list is %s: %s", merged.State, merged.Value)
	}
	number := uint64(round + 1)
	w := push.Write{Device: push.DeviceID{2}, Number: number, Mark: number, Table: "lists", Key: fmt.Sprint(prefix, "note", round), Value: randomText(5000), IsNew: true}
	answers, pushErr := push.Via(anna).Send(ctx, push.Request{Writes: []push.Write{w}})
	if pushErr == nil && answers[0].Outcome != push.Delivered {
		return fmt.Errorf("push: %s", answers[0].Message)
	}
	return errors.Join(err, pushErr,
		errOf(anna.PutFrom(ctx, "photos", fmt.Sprint(prefix, round), noise("anna", uint64(round), mib+5000))),
		errOf(anna.Put(ctx, "presence", []kv.KV{{Key: prefix + "here", Value: []byte("{}")}})))
}

// useAllLimits makes each kind of request at the same time as all other accounts, and then a mixture.
func (eve abuser) useAllLimits(ctx context.Context, number int, large []byte) {
	key := func(kind string, n int) string { return fmt.Sprint(eve.prefix, kind, n) }
	kinds := []func(ctx context.Context, n int) error{
		func(ctx context.Context, n int) error {
			return errOf(eve.PutFrom(ctx, "photos", key("photo", n), noise(eve.prefix, uint64(n), 16*mib>>(n%8))))
		},
		func(ctx context.Context, _ int) error {
			_, err := eve.Spaces().Create(ctx, rest.SpaceOptions{Name: strings.Repeat("x", 200)})
			return errors.Join(err, errOf(eve.Spaces().Invite(ctx, strings.Split(eve.prefix, "/")[1], rest.InvitationOptions{Role: "reader"})))
		},
		func(ctx context.Context, n int) error {
			value := large[:[]int{len(large), 16 << 10, 16 << 10, 16 << 10}[n%4]]
			return errOf(eve.Put(ctx, "presence", []kv.KV{{Key: key("here", n), Value: value}}, rest.WithTTL(kv.Forever)))
		},
		func(ctx context.Context, n int) error {
			value := append(slices.Clone(large[:len(large)>>(n%10)-1]), '"')
			return errOf(eve.Put(ctx, "lists", []kv.KV{{Key: key("document", n), Value: value}}))
		},
		eve.leaveReceipts,
		func(ctx context.Context, n int) error {
			return eve.makeConflict(ctx, "lists", key("conflict", n%2), []byte(shuffledList(50_000)))
		},
		func(ctx context.Context, n int) error {
			return errors.Join(errOf(eve.Count(ctx, "lists", kv.Query{Prefix: eve.prefix})), errOf(eve.Erase(ctx, "lists", []string{key("conflict", n)})))
		},
	}
	var n int
	repeat := func(pick func() int) {
		turn, stop := context.WithTimeout(ctx, *newAccountsDuration/time.Duration(len(kinds)+2))
		defer stop()
		for ; turn.Err() == nil; n++ {
			if kinds[pick()](turn, n) != nil {
				wait.Sleep(turn, 250*time.Millisecond)
			}
		}
	}
	for kind := range kinds {
		repeat(func() int { return kind })
	}
	mixed := func() int { return (number + n) % len(kinds) }
	repeat(mixed)
	eve.holdStreams(ctx)
	repeat(mixed)
}

// leaveReceipts deletes absent keys under a watermark that never rises.
func (eve abuser) leaveReceipts(ctx context.Context, n int) error {
	writes := make([]push.Write, 100)
	for i := range writes {
		number := uint64(100*n + i + 1)
		writes[i] = push.Write{Device: push.DeviceID{1}, Number: number, Mark: 1, Table: "lists", Key: fmt.Sprintf("%s%0900d", eve.prefix, number), IsDelete: true}
	}
	return errOf(push.Via(eve.Client).Send(ctx, push.Request{Writes: writes}))
}

// holdStreams opens watches, and requests whose body never arrives. Those of all accounts are more than a node has connections.
func (eve abuser) holdStreams(ctx context.Context) {
	requests := []string{
		"GET /v1/tables/lists/watch?key=" + eve.prefix + "* HTTP/1.1\r\n",
		"PUT /v1/tables/lists/keys/" + eve.prefix + "slow HTTP/1.1\r\nContent-Length: 1000\r\n",
	}
	for i := 0; i < 32 && wait.Sleep(ctx, 100*time.Millisecond); i++ {
		if conn, err := new(net.Dialer).DialContext(ctx, "tcp", eve.addr); err == nil {
			context.AfterFunc(ctx, func() { _ = conn.Close() })
			_, _ = fmt.Fprintf(conn, "%sHost: localhost\r\nAuthorization: Bearer %s\r\n\r\n", requests[i%len(requests)], eve.token)
		}
	}
}

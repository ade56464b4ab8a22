package memorytest_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/internal/dev/test/issuertest"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// TestSavesSucceedBesideTheWorstEndUser has one user with the default limits try each kind of abuse at all nodes,
// and then all kinds at once. Each round has a new user, since debts would otherwise protect the later ones.
func TestSavesSucceedBesideTheWorstEndUser(t *testing.T) {
	c, app := startWithIssuer(t, func(*cluster) {})
	root := c.clientAt(t, 0, strings.TrimPrefix(c.login, "Bearer "))
	createApplication(t, root)
	teams := map[string]any{"teams": []int{7}}
	anna, numSaves := app.Token(t, "anna", teams), 0
	for _, name := range append(slices.Sorted(maps.Keys(abuses())), "all") {
		t.Run(name, func(t *testing.T) {
			ctx, stop := context.WithTimeout(t.Context(), 2**loadDuration+time.Minute)
			defer stop()
			var running sync.WaitGroup
			var limits sync.Map
			running.Go(func() {
				defer stop()
				awaitLimit(ctx, &limits, abuses()[name].limit)
			})
			var before []time.Duration
			for i, n := range c.nodes {
				before = append(before, n.processorTime(t))
				eve := abuser{Client: c.clientAt(t, i, app.Token(t, name, teams)), addr: n.http, token: app.Token(t, name, teams), prefix: "user/" + name + "/"}
				eve.start(ctx, name, &running, &limits)
			}
			began, times := time.Now(), c.saveUntil(ctx, t, anna, &numSaves)
			running.Wait()

			var reached, shares []string
			limits.Range(func(limit, _ any) bool { reached = append(reached, fmt.Sprint(limit)); return true })
			for i, n := range c.nodes {
				shares = append(shares, fmt.Sprintf("%.0f %%", 100*float64(n.processorTime(t)-before[i])/float64(time.Since(began))))
			}
			t.Logf("pairs of saves took %v in the median, and at most %v; the nodes used %v of a processor; reached %v", times[len(times)/2], times[len(times)-1], shares, reached)
			if want := abuses()[name].limit; want != "" {
				require.Contains(t, reached, want)
			}
			c.checkPeaks(t)
		})
	}
	for _, key := range savedKeys() {
		await(t, 10*time.Second, "all saves count", func() error {
			e, err := root.Get(t.Context(), "boards", key)
			if n := bytes.Count(e.Value, []byte(`"anna`)); err == nil && n != numSaves {
				err = fmt.Errorf("%s is %s, and has %d of %d", key, e.State, n, numSaves)
			}
			return err
		})
	}
}

// awaitLimit lets a round last its time, and then until a limit has been reached, unless that is empty. A user may first
// spend a burst of processor time, and how long that takes depends on the machine.
func awaitLimit(ctx context.Context, reached *sync.Map, limit string) {
	for pause := 2 * *loadDuration; wait.Sleep(ctx, pause); pause = 100 * time.Millisecond {
		if _, isReached := reached.Load(limit); isReached || limit == "" {
			return
		}
	}
}

func savedKeys() []string { return []string{"user/anna/note", "team/7/plan"} }

// saveUntil saves a private and a shared document again and again, each time on a new connection. It returns the sorted times.
func (c *cluster) saveUntil(ctx context.Context, t *testing.T, token string, numSaves *int) (times []time.Duration) {
	t.Helper()
	for ; len(times) == 0 || ctx.Err() == nil; <-time.After(200 * time.Millisecond) {
		client, start := c.clientAt(t, *numSaves%len(c.nodes), token), time.Now()
		for _, key := range savedKeys() {
			require.NoError(t, addOne(t.Context(), client, key, fmt.Sprint("anna", *numSaves)), key)
		}
		client.Close()
		*numSaves++
		times = append(times, time.Since(start))
	}
	slices.Sort(times)
	return times
}

func startWithIssuer(t *testing.T, configure func(*cluster)) (*cluster, *issuertest.Issuer) {
	t.Helper()
	app, dir := issuertest.New(t), t.TempDir()
	token, hash := access.NewToken()
	users := fmt.Sprintf("users: [{name: root, admin: ['*'], tokens: [%q]}]\n", hash) + app.Section("write: ['*:user/{sub}/', '*:team/{teams}/', traps]")
	require.NoError(t, os.WriteFile(filepath.Join(dir, "users.yaml"), []byte(users), 0o600))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "token"), []byte(token), 0o600))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "secret"), []byte("the secret of a cluster in a test"), 0o600))
	return startWith(t, func(c *cluster) {
		c.flags = []string{"--users", filepath.Join(dir, "users.yaml"), "--cluster-secret-file", filepath.Join(dir, "secret")}
		c.login, c.tokenFile = "Bearer "+token, filepath.Join(dir, "token")
		configure(c)
	}), app
}

func (c *cluster) clientAt(t *testing.T, i int, token string) *rest.Client {
	t.Helper()
	client, err := rest.NewClientWith(rest.ClientConfig{Addrs: []string{c.nodes[i].http}, Token: token})
	require.NoError(t, err)
	t.Cleanup(client.Close)
	return client
}

// createApplication creates a table of documents, and a large one without an order.
func createApplication(t *testing.T, root *rest.Client) {
	t.Helper()
	_, err := root.CreateTable(t.Context(), "boards", kv.TableOptions{Documents: true, AcceptOldWrites: true})
	require.NoError(t, err)
	_, err = root.CreateTable(t.Context(), "large", kv.TableOptions{})
	require.NoError(t, err)
	_, err = root.Put(t.Context(), "boards", []kv.KV{{Key: "user/anna/note", Value: []byte("{}")}, {Key: "team/7/plan", Value: []byte("{}")}})
	require.NoError(t, err)
	for batch := range 100 {
		kvs := make([]kv.KV, 1000)
		for i := range kvs {
			kvs[i].Key = fmt.Sprint("user/", batch, "/", i)
		}
		_, err = root.Put(t.Context(), "large", kvs)
		require.NoError(t, err)
	}
}

// addOne adds a member to a document, as a person would.
func addOne(ctx context.Context, client *rest.Client, key, member string) error {
	seen, err := client.Get(ctx, "boards", key)
	if err == nil {
		_, err = client.Save(ctx, "boards", seen, withMember(seen.Value, member, "1"))
	}
	return err
}

func withMember(object []byte, name, value string) []byte {
	members := map[string]json.RawMessage{}
	_ = json.Unmarshal(object, &members)
	members[name] = json.RawMessage(value)
	text, _ := json.Marshal(members)
	return text
}

// shuffledList is costly to merge, since its elements repeat.
func shuffledList(size int) string {
	list := []byte{'['}
	for len(list) < size {
		list = fmt.Appendf(list, "%d,", rand.IntN(50))
	}
	return string(append(list, "0]"...))
}

// abuser is an end user at one node.
type abuser struct {
	*rest.Client

	addr, token, prefix string
}

// abuse prepares a request that is then repeated. Its argument is the number of the repetition.
type abuse struct {
	limit   string // that must refuse it
	prepare func(ctx context.Context, eve abuser) func(n uint64) error
}

func abuses() map[string]abuse {
	return map[string]abuse{
		"merges": {"cpu_percent", func(ctx context.Context, eve abuser) func(uint64) error {
			key := eve.prefix + eve.addr
			_, _ = eve.Put(ctx, "boards", []kv.KV{{Key: key, Value: withMember(nil, "list", shuffledList(300_000))}})
			return staleSaves(ctx, eve, key, 300_000)
		}},
		"shared": {"cpu_percent", func(ctx context.Context, eve abuser) func(uint64) error {
			return staleSaves(ctx, eve, "team/7/plan", 20_000)
		}},
		"values": {"stored_bytes", func(ctx context.Context, eve abuser) func(uint64) error {
			large := []byte(`"` + strings.Repeat("x", 1<<20-2) + `"`)
			return func(n uint64) error {
				return errOf(eve.Put(ctx, "boards", []kv.KV{{Key: fmt.Sprint(eve.prefix, eve.addr, "/", n), Value: large}}))
			}
		}},
		"scans": {"cpu_percent", func(ctx context.Context, eve abuser) func(uint64) error {
			return func(uint64) error { return errOf(eve.Count(ctx, "large", kv.Query{Prefix: eve.prefix})) }
		}},
		"journal": {"", func(ctx context.Context, eve abuser) func(uint64) error {
			return func(uint64) error { return errOf(eve.Conflicts(ctx)) }
		}},
		"devices": {"new_devices_per_day", func(ctx context.Context, eve abuser) func(uint64) error {
			return func(n uint64) error {
				w := push.Write{Number: 1, Mark: 1, Table: "boards", Key: fmt.Sprint(eve.prefix, n), Value: []byte("1"), IsNew: true}
				binary.BigEndian.PutUint64(w.Device[:], rand.Uint64())
				return errOf(push.Via(eve.Client).Send(ctx, push.Request{Writes: []push.Write{w}}))
			}
		}},
		"connections": {"", func(ctx context.Context, eve abuser) func(uint64) error {
			return func(n uint64) error {
				if n == 1 {
					holdConnections(ctx, eve)
				}
				return nil
			}
		}},
	}
}

func staleSaves(ctx context.Context, eve abuser, key string, size int) func(uint64) error {
	seen, _ := eve.Get(ctx, "boards", key)
	values := [][]byte{withMember(seen.Value, "list", shuffledList(size)), withMember(seen.Value, "list", shuffledList(size))}
	return func(n uint64) error { return errOf(eve.Save(ctx, "boards", seen, values[n%2])) }
}

var namedLimit = regexp.MustCompile(`\w+_(bytes|percent|per_\w+)`)

// start repeats an abuse, or all, on several goroutines that ignore Retry-After. It notes the limits that the refusals name.
func (eve abuser) start(ctx context.Context, name string, running *sync.WaitGroup, limits *sync.Map) {
	for other, a := range abuses() {
		if name == other || name == "all" {
			eve.repeat(ctx, a, running, limits)
		}
	}
}

func (eve abuser) repeat(ctx context.Context, a abuse, running *sync.WaitGroup, limits *sync.Map) {
	request, counter := a.prepare(ctx, eve), new(atomic.Uint64)
	for range 4 {
		running.Go(func() {
			for ; ctx.Err() == nil; <-time.After(50 * time.Millisecond) {
				if limit := namedLimit.FindString(fmt.Sprint(request(counter.Add(1)))); limit != "" {
					limits.Store(limit, true)
				}
			}
		})
	}
}

func errOf[T any](_ T, err error) error { return err }

// holdConnections opens more connections than a node allows. They watch without reading, send a body that never
// ends, or stay idle.
func holdConnections(ctx context.Context, eve abuser) {
	requests := []string{
		"GET /v1/tables/boards/watch?key=" + eve.prefix + "*&since=start HTTP/1.1\r\n",
		"PUT /v1/tables/boards/keys/" + eve.prefix + "slow HTTP/1.1\r\nContent-Length: 1000\r\n",
		"GET /v1/whoami HTTP/1.1\r\n",
	}
	for i := 0; i < 5**limitMiB && ctx.Err() == nil; i++ { // a node allows four for each MiB
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", eve.addr)
		if err != nil {
			continue
		}
		defer func() { _ = conn.Close() }()
		_, _ = fmt.Fprintf(conn, "%sHost: localhost\r\nAuthorization: Bearer %s\r\n\r\n", requests[i%len(requests)], eve.token)
		<-time.After(time.Millisecond)
	}
	<-ctx.Done()
}

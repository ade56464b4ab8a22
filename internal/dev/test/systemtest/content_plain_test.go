package systemtest_test

import (
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"hash"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
)

const (
	cookie = "snowflake"
	octets = "Content-Type: application/octet-stream"
)

func seppenTag(value string) string {
	mac := hmac.New(sha256.New, []byte(cookie))
	_, _ = mac.Write([]byte(value))
	return fmt.Sprintf(`"%x"`, mac.Sum(nil))
}

// plainSteps has one request on each line, with its headers after semicolons, and then the status
// with a header and the body that the response must have.
const plainSteps = `
GET / => 200
PUT / x; $OCTETS => 405; Allow: GET
DELETE / => 405; Allow: GET
GET /a => 404
DELETE /a => 404
GET /a; If-Match: * => 412
DELETE /a; If-Match: * => 412
PUT /a same; $OCTETS; If-Match: * => 412
PUT /a same => 415
PUT /a same; Content-Type: text/plain => 415
PUT /a same; Content-Type: application/octet-stream;x=y => 415
PUT /a $LONG; Content-Type: Application/OCTET-Stream; If-None-Match: * => 201
GET /a => 200; Etag: $LONGTAG; $LONG
PUT /a same; $OCTETS; If-None-Match: * => 412
PUT /a same; $OCTETS; If-None-Match: "x", $LONGTAG => 412
PUT /a same; $OCTETS; If-Match: $TAG => 412
PUT /a same; $OCTETS; If-Match: W/$LONGTAG => 400
PUT /a same; $OCTETS; If-Match: unquoted => 400
PUT /a same; $OCTETS; If-Match: "x", $LONGTAG => 204
PUT /a same; $OCTETS; If-None-Match: $LONGTAG => 204
PUT /a?ack=nonsense&%zz same; $OCTETS => 204
GET /a/ => 200; Etag: $TAG; same
HEAD /a => 200; Content-Length: 4
GET /a/b => 404
GET /a; If-None-Match: "x", W/$TAG => 304; Etag: $TAG
GET /a; If-None-Match: * => 304
GET /a; If-None-Match: "x"; If-Match: $TAG => 200; Etag: $TAG; same
GET /a; If-Match: "x" => 412
GET /a; Accept: text/html, application/*;q=0.1 => 200; Etag: $TAG; same
GET /a; Accept: */*, application/octet-stream;q=0 => 406
GET /; Accept: text/html => 406
POST /a x; Accept: text/html; If-Match: "x" => 405; Allow: GET, PUT, DELETE
PUT /a x; Accept: text/html; If-Match: "x" => 406
PUT /a x; If-Match: "x" => 412
PUT /b%2F%FF%00; $OCTETS => 201
GET /b%2f%ff%00 => 200; Content-Length: 0
PUT /%68ealthz same; $OCTETS => 201
PUT /$LONG$LONG x; $OCTETS => 400
GET / => 200; Content-Type: application/octet-stream; $KEYS
DELETE /a; If-Match: $LONGTAG => 412
DELETE /a; If-Match: $TAG => 204
DELETE /%68ealthz => 204
GET /a => 404`

func TestPlainAPIAnswersAsSeppenDoes(t *testing.T) {
	t.Parallel()
	cfg := local(t, "a")
	cfg.PlainTable, cfg.Content.KeyFile = "seppen", fileWith(t, "\ufeff"+cookie+"\r\n \r\n")
	n := open(t, cfg)
	require.NoError(t, n.AwaitReady(testContext(t)))
	require.Equal(t, 3, must(n.Table(t.Context(), "seppen")).Options.Copies)
	require.Contains(t, sendRaw(t, n, "GET /healthz").body, "status")
	playPlainSteps(t, n)

	require.NoError(t, n.DropTable(t.Context(), "seppen"))
	require.Equal(t, http.StatusServiceUnavailable, sendRaw(t, n, "GET /").status)
	must(n.CreateTable(t.Context(), "seppen", kv.TableOptions{}))
	playPlainSteps(t, n)
}

func playPlainSteps(t *testing.T, n *kvnode.Node) {
	t.Helper()
	long := strings.Repeat("l", 600)
	expand := strings.NewReplacer("$OCTETS", octets, "$LONGTAG", seppenTag(long), "$LONG", long, "$TAG", seppenTag("same"), "$KEYS", "a\nb/\xff\x00\nhealthz")
	for step := range strings.SplitSeq(strings.TrimSpace(plainSteps), "\n") {
		left, right, _ := strings.Cut(expand.Replace(step), " => ")
		request, want := strings.Split(left, "; "), append(strings.Split(right, "; "), "", "")
		got := sendRaw(t, n, request[0], request[1:]...)
		name, value, _ := strings.Cut(want[1], ": ")
		require.Equal(t, []string{want[0], value, want[2]}, []string{strconv.Itoa(got.status), got.header.Get(name), got.body}, step)
		require.Equal(t, got.status == http.StatusOK, got.header.Get("Content-Type") == "application/octet-stream", step)
	}
	for condition, want := range map[string]int64{"If-Match: " + seppenTag("same"): 1, "If-Match: *": 8} {
		sendRaw(t, n, "PUT /race same", octets)
		var succeeded atomic.Int64
		require.NoError(t, atOnce(8, func(i int) error {
			if sendRaw(t, n, "PUT /race "+long+strconv.Itoa(i), octets, condition).status == http.StatusNoContent {
				succeeded.Add(1)
			}
			return nil
		}))
		require.Equal(t, want, succeeded.Load(), condition)
	}
}

func TestPlainAPIHasTheRightsOfItsTable(t *testing.T) {
	t.Parallel()
	reader, writer, stranger := newTokenUser("r", "read"), newTokenUser("w", "write"), newTokenUser("s", "admin")
	stranger.line = strings.Replace(stranger.line, "'*'", "other", 1)
	cfg := local(t, "a")
	cfg.PlainTable, cfg.UsersFile = "seppen", fileWith(t, usersText(reader, writer, stranger, newTokenUser("root", "admin")))
	n := open(t, cfg)
	require.NoError(t, n.AwaitReady(testContext(t)))
	for token, want := range map[string][]int{"wrong": {401, 401, 401, 401}, stranger.token: {403, 403, 403, 403}, reader.token: {403, 404, 200, 403}, writer.token: {201, 200, 200, 204}} {
		for i, request := range []string{"PUT /%68ealthz " + strings.Repeat("v", 200), "GET /%68ealthz", "GET /", "DELETE /%68ealthz"} {
			require.Equal(t, want[i], sendRaw(t, n, request, octets, "Authorization: Bearer "+token).status, request)
		}
	}
	require.Equal(t, 1, must(reader.at(t, n, "").Status(t.Context())).Content.Chunks)
	require.Zero(t, must(stranger.at(t, n, "").Status(t.Context())).Content.Chunks)
}

// valueInSlot returns a value whose content hash starts with a byte. It tries different endings.
func valueInSlot(slot byte, size int) []byte {
	value, prefix := noise("slot", size-4), hmac.New(sha256.New, []byte(cookie))
	_, _ = prefix.Write(value)
	for i := uint32(0); ; i++ {
		mac, end := must(prefix.(hash.Cloner).Clone()), binary.BigEndian.AppendUint32(nil, i)
		if _, _ = mac.Write(end); mac.Sum(nil)[0] == slot {
			return append(value, end...)
		}
	}
}

// seppenCluster is nodes in processes of their own, started as the manual tells seppen's users to.
type seppenCluster struct {
	root, keyFile string
	nodes         map[string]childNode
}

func (c *seppenCluster) start(t *testing.T, name string) {
	t.Helper()
	content, join := eagerContent(), []string{}
	content.Slots, content.KeyFile, content.ScrubPeriod = "from-name", c.keyFile, 0
	for _, n := range c.nodes {
		join = append(join, n.Route)
	}
	c.nodes[name] = startChildWith(t, map[string]any{"Name": name, "Join": join, "DataDir": filepath.Join(c.root, name), "PlainTable": "seppen", "Content": content})
	for _, n := range c.nodes {
		retryUntil(t, nil, func() error {
			all, err := n.ContentStatus(t.Context())
			if len(all) != len(c.nodes) || slices.ContainsFunc(all, func(s kv.ContentStatus) bool { return s.Error != "" || s.Repairing || s.BlockedBy != nil }) {
				return cmp.Or(err, fmt.Errorf("%+v", all))
			}
			return nil
		})
	}
}

// holdersOf returns the initials of the nodes that have a chunk on disk.
func (c *seppenCluster) holdersOf(chunk []byte) string {
	var initials []byte
	for _, file := range chunkFiles(c.root, chunk) {
		initials = append(initials, file[len(c.root)+1])
	}
	return string(initials)
}

func TestValuesLieWhereSeppensLayoutsPutThem(t *testing.T) {
	t.Parallel()
	slots, sizes := []byte{0, 84, 85, 169, 170, 255}, []int{129, chunkBytes, 1000, 16 << 10, chunkBytes - 1, 130}
	for layout, holders := range map[string][]string{
		"a-0-255":                   {"a", "a", "a", "a", "a", "a"},
		"a-0-84 b-85-169 c-170-255": {"a", "a", "b", "b", "c", "c"},
		"a-0-169 b-85-255 c-170-84": {"ac", "ac", "ab", "ab", "bc", "bc"},
	} {
		t.Run(layout, func(t *testing.T) {
			if len(holders[0]) == 1 { // the layout with two copies takes the same paths, and more
				testsize.SkipUnlessFull(t)
				testsize.SkipUnderRace(t)
			}
			t.Parallel()
			c, names := &seppenCluster{root: t.TempDir(), keyFile: fileWith(t, cookie), nodes: map[string]childNode{}}, strings.Fields(layout)
			for _, name := range names {
				c.start(t, name)
			}
			values, wanted := map[string][]byte{}, map[string]string{}
			put := func(key string, i, size int) int {
				value := valueInSlot(slots[i], size)
				status := sendRaw(t, c.nodes[names[0]], "PUT /"+key+" "+string(value), octets).status
				if status == http.StatusCreated {
					values[key], wanted[key] = value, holders[i]
				}
				return status
			}
			for i, size := range sizes {
				require.Equal(t, http.StatusCreated, put(strconv.Itoa(i), i, size))
			}

			last := names[len(names)-1]
			c.nodes[last].stop()
			delete(c.nodes, last)
			for i := 0; len(c.nodes) > 0 && i < len(slots); i++ {
				got := []int{sendRaw(t, c.nodes[names[0]], "GET /"+strconv.Itoa(i)).status, put("meanwhile"+strconv.Itoa(i), i, 200)}
				require.Equal(t, map[bool][]int{true: {503, 503}, false: {200, 201}}[holders[i] == "c"], got)
			}
			if len(holders[0]) == 2 {
				require.NoError(t, os.RemoveAll(filepath.Join(c.root, last, "content")))
			}
			c.start(t, last)

			for key, value := range values {
				await(t, func() bool { return c.holdersOf(value) == wanted[key] }, key)
				for _, n := range c.nodes {
					got := sendRaw(t, n, "GET /"+key)
					require.Equal(t, contentOf(value), contentOf([]byte(got.body)))
					require.Equal(t, seppenTag(got.body), got.header.Get("Etag"))
				}
			}
		})
	}
}

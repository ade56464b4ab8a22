package systemtest_test

import (
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// team is two end users who share the table notes.
type team struct {
	t         *testing.T
	anna, eve *rest.Client
	numPushed uint64
}

func openTeam(t *testing.T, o kv.TableOptions, limits string) *team {
	t.Helper()
	s := openShops(t)
	app := s.withIssuer(t, "write: [notes], limits: {"+limits+"}")
	o.Deletes, o.AcceptOldWrites = kv.VisibleDeletes, true // so that a push needs no table ID
	must(s.node.CreateTable(testContext(t), "notes", o))
	return &team{t: t, anna: endUser(t, app, "anna").at(t, s.node, ""), eve: endUser(t, app, "eve").at(t, s.node, "")}
}

func (m *team) read() kv.Entry { return must(m.anna.Get(testContext(m.t), "notes", "k")) }

func (m *team) put(value string) kv.Entry {
	must(m.anna.Put(testContext(m.t), "notes", oneKey("k", value)))
	return m.read()
}

// push delivers Eve's edit of a base without a context. An empty value is a delete.
func (m *team) push(base, value string) push.Answer {
	m.numPushed++
	w := push.Write{Device: push.DeviceID{1}, Number: m.numPushed, Mark: m.numPushed, Table: "notes", Key: "k", Base: []byte(base), Value: []byte(value), IsDelete: value == ""}
	return must(push.Via(m.eve).Send(testContext(m.t), push.Request{Writes: []push.Write{w}}))[0]
}

func TestAnEndUsersDeleteNeedsAReadableBase(t *testing.T) {
	t.Parallel()
	m := openTeam(t, kv.TableOptions{Handler: "json-merge"}, unthrottled)
	m.put(`{"n":1}`)
	require.Equal(t, kv.BlockedInvalidValue, m.push(strings.Repeat("[", 101), "").Reason)
	require.Equal(t, kv.Single, m.read().State)
	require.Equal(t, push.Delivered, m.push(string(m.read().Value), "").Outcome)
}

// branch returns 20 nested objects with IDs, which take 40 levels.
func branch(name, leaves string) string {
	for i := range 20 {
		leaves = fmt.Sprintf(`{"id":"%s%d","children":[%s]}`, name, i, leaves)
	}
	return leaves
}

func TestMovesThatTogetherNestTooDeeplyAreRefused(t *testing.T) {
	t.Parallel()
	list := func(trees ...string) []byte { return []byte("[" + strings.Join(trees, ",") + "]") }
	a, b, c := branch("a", ""), branch("b", ""), branch("c", "")
	flat, first, second := string(list(a, b, c)), list(branch("a", b), c), list(a, branch("b", c))
	ctx, m := testContext(t), openTeam(t, kv.TableOptions{Handler: "json-merge"}, unthrottled)
	seen := m.put(flat)
	must(m.anna.Save(ctx, "notes", seen, first))

	require.ErrorIs(t, errOf(m.eve.Save(ctx, "notes", seen, second)), kv.ErrInvalidValue)
	require.ErrorContains(t, errOf(m.eve.Put(ctx, "notes", oneKey("k", string(second)), rest.WithContext(seen.Context))), "read the key again")
	require.Equal(t, kv.BlockedInvalidValue, m.push(flat, string(second)).Reason)
	require.Equal(t, first, m.read().Value)

	// A partial context replaces only her own harmless write. With the present tag, it also satisfies a condition.
	own := must(m.eve.Put(ctx, "notes", oneKey("k", string(list(a, b, c, `{"id":"d"}`))), rest.WithContext(seen.Context))).Contexts[0]
	tag, _, _ := backend.SplitContext(m.read().Context)
	_, token, _ := backend.SplitContext(own)
	require.ErrorIs(t, errOf(m.eve.Put(ctx, "notes", oneKey("k", string(second)), rest.WithContext(own))), kv.ErrInvalidValue)
	require.ErrorIs(t, errOf(m.eve.Put(ctx, "notes", oneKey("k", string(second)), rest.IfUnchanged(backend.JoinContext(tag, token)))), kv.ErrInvalidValue)
	must(m.eve.Save(ctx, "notes", m.read(), second))

	for range 10 { // both pass a trial against the key as it was
		seen = m.put(flat)
		m.put(string(list(a, b, c, `{"id":"d"}`)))
		var saving sync.WaitGroup
		var errs [2]error
		saving.Go(func() { _, errs[0] = m.anna.Save(ctx, "notes", seen, first) })
		saving.Go(func() { _, errs[1] = m.eve.Save(ctx, "notes", seen, second) })
		saving.Wait()
		require.Contains(t, errs, nil)
		require.Equal(t, kv.Resolved, m.read().State)
	}
}

func TestAnEndUsersTextMustBeUTF8(t *testing.T) {
	t.Parallel()
	for _, handler := range []string{"json-merge", "text-merge"} {
		m := openTeam(t, kv.TableOptions{Handler: handler}, unthrottled)
		seen := m.put(`"tea"`)
		require.ErrorContains(t, errOf(m.eve.Save(testContext(t), "notes", seen, []byte("\"caf\xe9\""))), "UTF-8")
		require.Equal(t, kv.BlockedInvalidValue, m.push(`"tea"`, "\"caf\xe9\"").Reason)
		must(m.eve.Save(testContext(t), "notes", seen, []byte(`"café"`)))
	}
}

func TestAClaimedBaseCannotBreakTheSchema(t *testing.T) {
	t.Parallel()
	const schema = `{"properties":{"n":{"type":"integer","minimum":0},"tags":{"maxProperties":1}}}`
	ctx, m := testContext(t), openTeam(t, kv.TableOptions{Handler: "json-merge", HandlerConfig: new(`{"/n":"sum"}`), Schema: schema}, unthrottled)
	m.put(`{"n":5}`)
	refused := m.push(`{"n":1000000.5}`, `{"n":5}`)
	require.Equal(t, kv.BlockedInvalidValue, refused.Reason)
	require.Contains(t, refused.Message, `"/n"`)
	require.Equal(t, push.Delivered, m.push(string(m.read().Value), `{"n":4}`).Outcome)

	require.Equal(t, push.Delivered, m.push(`{"n":10}`, `{"n":3}`).Outcome, "an offline sale may pass a bound")
	require.JSONEq(t, `{"n":-3}`, string(m.read().Value))

	seen := m.put(`{"tags":{}}`)
	must(m.anna.Save(ctx, "notes", seen, []byte(`{"tags":{"a":1}}`)))
	must(m.eve.Put(ctx, "notes", oneKey("k", `{"tags":{"b":1}}`), rest.WithContext(seen.Context), rest.WithBase(seen.Value)))
	require.JSONEq(t, `{"tags":{"a":1,"b":1}}`, string(m.read().Value), "the node has this base")
	require.Equal(t, push.Delivered, m.push(`{"tags":{}}`, `{"tags":{},"title":"x"}`).Outcome, "the violation is not new")
}

func TestCostlyChecksThrottleOnlyTheirUser(t *testing.T) {
	t.Parallel()
	// Each element is counted as a thousand comparisons, although the first one matches.
	var numbers []string
	for i := range 1000 {
		numbers = append(numbers, strconv.Itoa(i))
	}
	schema := `{"items":{"enum":[` + strings.Join(numbers, ",") + `]}}`
	ctx, m := testContext(t), openTeam(t, kv.TableOptions{Schema: schema}, "cpu_percent: 1")
	var batch []kv.KV
	for i := range 16 {
		batch = append(batch, oneKey(strconv.Itoa(i), "["+strings.Repeat("0,", 1000)+"0]")...)
	}
	require.ErrorIs(t, errOf(m.eve.Put(ctx, "notes", batch)), access.ErrTooManyRequests)
	m.put("[1]")
	m.put("[2]")
}

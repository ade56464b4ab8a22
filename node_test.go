package kvnode_test

import (
	"context"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// This test must not be parallel, because allocations are counted for the whole process.
func TestHotPathsStayWithinTheirAllocations(t *testing.T) {
	testsize.SkipUnderRace(t)
	const runs = 20_000 // enough to round away the allocations of the node's timers
	ctx, value := t.Context(), make([]byte, 100)
	n := must(kvnode.Open(ctx, kvnode.Config{Name: "a", HTTP: "-", Route: "127.0.0.1:0"}))
	t.Cleanup(func() { require.NoError(t, n.Close(context.WithoutCancel(ctx))) })
	must(n.CreateTable(ctx, "carts", kvnode.TableOptions{}))
	var err error
	requireAtMost := func(limit float64, verb string, call func()) {
		t.Helper()
		allocations := testing.AllocsPerRun(runs, func() {
			value[0]++ // an unchanged value would not be written
			call()
		})
		require.NoError(t, err, verb)
		require.LessOrEqual(t, allocations, limit, verb)
	}
	// The name is on the stack, so it costs an allocation if a verb lets it escape.
	name := []byte("carts")
	requireAll := func() {
		t.Helper()
		// Until the first tick, a write takes one more than afterwards.
		requireAtMost(3, "Set", func() { err = n.Set(ctx, string(name), "k", value, kvnode.WithAck(kvnode.AckLocal)) })
		requireAtMost(0, "Value", func() { _, _, err = n.Value(ctx, string(name), "k") })
		requireAtMost(16, "Put", func() {
			_, err = n.Put(ctx, string(name), []kvnode.KV{{Key: "k", Value: value}}, kvnode.WithAck(kvnode.AckLocal))
		})
		requireAtMost(7, "Get", func() { _, err = n.Get(ctx, string(name), "k") })
	}
	requireAll()
	must(n.CreateTable(ctx, "bank", kvnode.TableOptions{Consistency: kvnode.Strong}))
	requireAll() // now the router has to ask the strong tables too
}

func TestConfigDefaultsAndOrdinaryValuesAreValid(t *testing.T) {
	t.Parallel()
	require.NoError(t, kvnode.Config{}.Validate(), "zero fields mean the defaults")
	require.NoError(t, kvnode.DefaultConfig().Validate())
	require.Zero(t, kvnode.DefaultConfig().LeaveTimeout, "a handover has no time limit unless one is set")
	require.NoError(t, kvnode.Config{
		Name: "node-1.example_b", HTTP: "-", Route: "[::1]:0", Advertise: "b.example:6222", Join: []string{"a.example:6222", "[::1]:6223"}, Cluster: "east/1",
		OnTrap: kvnode.OnTrapExit, ReadyWait: time.Second, ForgetAfter: time.Hour, LateBytes: 1, StaleAfter: time.Minute, Insecure: true,
	}.Validate())
	require.NoError(t, kvnode.Config{HTTP: ":0", UsersFile: "users.yaml"}.Validate())
	require.Equal(t, "-", kvnode.DefaultConfig().HTTP, "an embedded node opens no HTTP port")
	require.Equal(t, "-", kvnode.DefaultReplicaConfig().HTTP)
}

func TestConfigNamesTheFieldWhatWasGivenAndWhatIsRight(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		field, given string
		config       kvnode.Config
	}{
		{"Name", "bad name", kvnode.Config{Name: "bad name"}},
		{"Name", "-a", kvnode.Config{Name: "-a"}},
		{"Name", strings.Repeat("n", 129), kvnode.Config{Name: strings.Repeat("n", 129)}},
		{"HTTP", "nonsense", kvnode.Config{HTTP: "nonsense"}},
		{"HTTP", "127.0.0.1:99999", kvnode.Config{HTTP: "127.0.0.1:99999"}},
		{"RESP", kvnode.DefaultHTTP, kvnode.Config{HTTP: kvnode.DefaultHTTP, RESP: kvnode.DefaultHTTP}},
		{"HTTP", ":0", kvnode.Config{HTTP: ":0"}},
		{"HTTP", "127.0.0.1:http", kvnode.Config{HTTP: "127.0.0.1:http"}},
		{"Route", "nonsense", kvnode.Config{Route: "nonsense"}},
		{"RESPAdvertise", "b", kvnode.Config{RESP: ":6379", RESPAdvertise: "b"}},
		{"Advertise", "nonsense", kvnode.Config{Advertise: "nonsense"}},
		{"Advertise", "b:0", kvnode.Config{Advertise: "b:0"}},
		{"Join", "nonsense", kvnode.Config{Join: []string{"a:6222", "nonsense"}}},
		{"Join", "", kvnode.Config{Join: []string{""}}},
		{"Join", ":6222", kvnode.Config{Join: []string{":6222"}}},
		{"Dial", "a:6222=nonsense", kvnode.Config{Dial: map[string]string{"a:6222": "nonsense"}}},
		{"Cluster", "two words", kvnode.Config{Cluster: "two words"}},
		{"OnTrap", "foo", kvnode.Config{OnTrap: "foo"}},
		{"ReadyWait", "-1s", kvnode.Config{ReadyWait: -time.Second}},
		{"ForgetAfter", "-1h0m0s", kvnode.Config{ForgetAfter: -time.Hour}},
		{"LateBytes", "-1", kvnode.Config{LateBytes: -1}},
		{"HistoryBytes", "-1", kvnode.Config{HistoryBytes: -1}},
		{"StaleAfter", "-1s", kvnode.Config{StaleAfter: -time.Second}},
	} {
		t.Run(c.field+" "+c.given, func(t *testing.T) {
			t.Parallel()
			var wrong *kvnode.ConfigError
			require.ErrorAs(t, c.config.Validate(), &wrong)
			require.Equal(t, c.field, wrong.Field)
			require.Equal(t, c.given, wrong.Given)
			require.NotEmpty(t, wrong.Want)
			_, err := kvnode.Open(t.Context(), c.config)
			require.ErrorAs(t, err, &wrong, "refused before anything listens")
		})
	}
}

func sourceOf(t *testing.T, pattern string) string {
	t.Helper()
	names, err := filepath.Glob(pattern)
	require.NoError(t, err)
	var all strings.Builder
	for _, name := range names {
		text, err := os.ReadFile(name)
		require.NoError(t, err)
		all.Write(text)
	}
	return all.String()
}

func TestTheProgramOnTheFirstPageIsAnExampleThatRuns(t *testing.T) {
	t.Parallel()
	program := strings.NewReplacer("kvnode_test", "main", "Example", "main", "\t// Output: anna has apples\n", "").Replace(sourceOf(t, "example_first_test.go"))
	require.Contains(t, regexp.MustCompile(`(?m)^//\t?`).ReplaceAllString(sourceOf(t, "doc.go"), ""), program)
}

func TestExamplesImportOnlyWhatAProgramCan(t *testing.T) {
	t.Parallel()
	require.NotRegexp(t, `"github.com/kvnode/kvnode/[^"]*internal/`, sourceOf(t, "example*_test.go"))
}

func TestEveryVerbHasAnExample(t *testing.T) {
	t.Parallel()
	examples := sourceOf(t, "example*_test.go")
	var lacking []string
	for m := range reflect.TypeFor[*kvnode.Node]().Methods() {
		isVerb := m.Type.NumIn() > 1 && m.Type.In(1) == reflect.TypeFor[context.Context]()
		if isVerb && !strings.Contains(examples, "func ExampleNode_"+m.Name+"(") {
			lacking = append(lacking, m.Name)
		}
	}
	require.Empty(t, lacking)
}

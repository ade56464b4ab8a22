package abitest_test

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/model/ownrules"
	"github.com/kvnode/kvnode/internal/model/writecheck"
	"github.com/kvnode/kvnode/plugins"
	"github.com/kvnode/kvnode/plugins/abi"
	"github.com/kvnode/kvnode/plugins/examples"
)

// loadFromWATReadme builds a module of the README's blocks that have these exports. internal/dev/scripts/handlers.sh has wat2wasm.
func loadFromWATReadme(t *testing.T, exports ...string) *plugins.Module {
	t.Helper()
	if _, err := exec.LookPath("wat2wasm"); err != nil {
		t.Skip("wat2wasm is not installed")
	}
	page, err := os.ReadFile("../sdk/wat/README.md")
	require.NoError(t, err)
	blocks := regexp.MustCompile("(?s)```wat\n(.*?)```").FindAllStringSubmatch(string(page), -1)
	start, _, _ := strings.Cut(blocks[0][1], "  ;; Takes the frame's address")
	source := []byte(start)
	for _, name := range append(exports, "func $after_versions") {
		at := slices.IndexFunc(blocks, func(block []string) bool { return strings.Contains(block[1], name) })
		source = append(source, blocks[at][1]...)
	}
	file := filepath.Join(t.TempDir(), "readme.wat")
	require.NoError(t, os.WriteFile(file, append(source, ')'), 0o600))
	said, err := exec.CommandContext(t.Context(), "wat2wasm", file, "-o", file+".wasm").CombinedOutput()
	require.NoError(t, err, "%s", said)
	module, err := os.ReadFile(file + ".wasm")
	require.NoError(t, err)
	host, err := plugins.NewHost(plugins.Config{Workers: 1, Interpret: true})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, host.Close(context.WithoutCancel(t.Context()))) })
	m, err := host.Load(t.Context(), ownrules.Link(module, examples.JSONMerge()), plugins.Limits{})
	require.NoError(t, err)
	return m
}

func edits(base, older, newer string) plugins.Input {
	return plugins.Input{
		Base:     &plugins.Version{Value: []byte(base)},
		Versions: []plugins.Version{{Value: []byte(older), Time: 1}, {Value: []byte(newer), Time: 2}},
	}
}

func TestTheWATReadmeHasARuleAndACheck(t *testing.T) {
	m := loadFromWATReadme(t, abi.ExportMergeRules, abi.ExportCheckWrite)
	for newer, want := range map[string]string{`{"title":"","n":1}`: `{"title":"b","n":1}`, `{"title":"c"}`: `{"title":"c"}`} {
		v, err := m.Resolve(t.Context(), edits(`{"title":"a"}`, `{"title":"b"}`, newer))
		require.NoError(t, err)
		require.JSONEq(t, want, string(v.Value))
	}
	for after, want := range map[string]string{
		`{"a":1,"paid":[1]}`: "only staff", `{"a":0}`: "only staff", `[]`: "only staff",
		`{"a":0,"paid":[0]}`: "", `{"paid":[0],"pa":1,"paid2":1,"said":1}`: "",
	} {
		w := writecheck.Write{Before: []byte(`{"a":0,"paid":[0]}`), After: []byte(after)}
		got, err := m.CheckWrite(t.Context(), w)
		require.NoError(t, err)
		require.Empty(t, got.Refusal)
		w.User.IsEndUser = true
		got, err = m.CheckWrite(t.Context(), w)
		require.NoError(t, err)
		require.Equal(t, want, got.Refusal, after)
	}
}

func TestTheWATReadmeUsesFieldStamps(t *testing.T) {
	m := loadFromWATReadme(t, abi.ExportListChanges)
	in := edits("a", "bb", "ccc")
	for value, want := range map[string]string{"a": "ccc", "bb": "bb", "ccc": "ccc"} {
		changes, err := m.ListChanges(t.Context(), plugins.Edit{Base: in.Base.Value, Value: []byte(value)})
		require.NoError(t, err)
		require.Equal(t, value == "a", len(changes.List) == 0)
		in.Stamps = nil
		for _, c := range changes.List {
			in.Stamps = append(in.Stamps, abi.Stamp{Change: c, Time: 3, Earliest: 3})
		}
		v, err := m.Resolve(t.Context(), in)
		require.NoError(t, err)
		require.Equal(t, want, string(v.Value))
	}
}

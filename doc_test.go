package kvnode_test

import (
	"context"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
)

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

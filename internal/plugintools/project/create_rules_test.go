package project_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/plugintools/project"
)

func TestOnlySomeLanguagesHaveAProjectWithRules(t *testing.T) {
	forms := map[string]string{"go": "rules.Handle", "rust": "json_merge!", "javascript": "jsonMerge(", "typescript": "jsonMerge<"}
	for _, lang := range project.Languages() {
		dir := filepath.Join(t.TempDir(), "tasks")
		p, _, err := project.Project{Dir: dir, Name: "tasks", Lang: lang}.CreateWithRules()
		if forms[lang] == "" {
			require.ErrorIs(t, err, project.ErrLanguage)
			require.ErrorContains(t, err, "use typescript, javascript, go or rust")
			require.NoDirExists(t, dir)
			continue
		}
		require.NoError(t, err)
		source, err := os.ReadFile(filepath.Join(dir, p.Source))
		require.NoError(t, err)
		require.Contains(t, string(source), forms[lang])
	}
}

package systemtest_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
)

func TestListOfMembersMayBeEmptyOrSavedAgainByAnEditor(t *testing.T) {
	for _, text := range []string{"", "\ufeff[]\r\n", "\xff\xfe[\x00]\x00"} {
		cfg := local("a")
		cfg.DataDir = t.TempDir()
		require.NoError(t, os.WriteFile(filepath.Join(cfg.DataDir, "members.json"), []byte(text), 0o600))
		require.NoError(t, open(t, cfg).AwaitReady(testContext(t)), "%q", text)
	}
}

func TestReportMayHaveBeenSavedAgainByAnEditor(t *testing.T) {
	sha := strings.Repeat("ab", 32)
	report := fmt.Sprintf("\ufeff{\"sha256\":%q,\r\n\"laws\":[{\"needed\":true,\"state\":\"held\"}]}\r\n", sha)
	summary, err := kvnode.ReadCheck([]byte(report), sha)
	require.NoError(t, err)
	require.Equal(t, 1, summary.NeededHeld)
}

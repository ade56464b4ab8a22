package systemtest_test

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
)

//nolint:gochecknoglobals // a flag of the test binary.
var writePatches = flag.String("write-patches", "", "write a data directory with a patched document there, for testdata/patches/5")

// typedDocument is a document of 13 kB after so many typed keys.
func typedDocument(numKeys int) []byte {
	var text strings.Builder
	for i := range 1500 {
		fmt.Fprintf(&text, "word%d ", i)
	}
	return fmt.Appendf(nil, `{"title":"%s","text":"%s"}`, strings.Repeat("x", numKeys), text.String())
}

func fillWithPatches(t *testing.T, dir string) {
	t.Helper()
	n := open(t, asSample(onDisk(t, "a", dir)))
	must(n.CreateTable(testContext(t), "notes", kv.TableOptions{Documents: true}))
	for numKeys := range 4 {
		require.NoError(t, n.Set(testContext(t), "notes", "k", typedDocument(numKeys)))
	}
	closeNode(t, n)
	for _, name := range []string{"cache", "members.json", "journal", "clock.json", "node.name", "store.used"} {
		require.NoError(t, os.RemoveAll(filepath.Join(dir, name)))
	}
}

func TestADocumentThatIsStoredAsAPatchOpensAndIsEditedFurther(t *testing.T) {
	t.Parallel()
	if *writePatches != "" {
		fillWithPatches(t, *writePatches)
	}
	ctx, dir := testContext(t), t.TempDir()
	require.NoError(t, os.CopyFS(dir, os.DirFS(inRepo("testdata/patches/5"))))
	for numKeys := 3; numKeys < 6; numKeys++ {
		n := open(t, asSample(onDisk(t, "a", dir)))
		require.Equal(t, string(typedDocument(numKeys)), string(must(n.Get(ctx, "notes", "k")).Value))
		require.NoError(t, n.Set(ctx, "notes", "k", typedDocument(numKeys+1)))
		closeNode(t, n)
	}
}

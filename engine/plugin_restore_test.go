package engine_test

import (
	"bytes"
	"fmt"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/kv"
)

// calledModule returns the module that a call of a plugin would run.
func calledModule(t *testing.T, n *enginetest.Node, plugin string) string {
	t.Helper()
	found, err := n.Plugin(t.Context(), plugin)
	require.NoError(t, err)
	module, err := n.ExportPlugin(t.Context(), found[len(found)-1].SHA256)
	require.NoError(t, err)
	return string(module)
}

func handlerModuleOf(t *testing.T, n *enginetest.Node, table string) string {
	t.Helper()
	return calledModule(t, n, info(t, n, table).Active.SHA256)
}

func TestRestoreDoesNotChangeWhichModuleANameMeans(t *testing.T) {
	for _, isNewCluster := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			n, o := emptyNode(t), kv.TableOptions{Handler: "limit"}
			install(t, n, "limit", "union")
			createWith(t, n, "saved", o)
			backup, restoredAs := backUp(t, n), "limit@1"
			require.NoError(t, n.DropTable(t.Context(), "saved"))
			if isNewCluster {
				n, restoredAs = emptyNode(t), "limit@2"
			}
			current := fmt.Sprint("limit@", install(t, n, "limit", "latest").Number)
			if !isNewCluster {
				require.NoError(t, n.RemovePlugin(t.Context(), "limit@1"))
			}
			createWith(t, n, "live", o)
			require.Equal(t, []string{restoredAs}, restore(t, n, backup, kv.RestoreAs(kv.RestoreMerge)).Plugins)

			copied := emptyNode(t)
			restore(t, copied, backUp(t, n))
			for _, n := range []*enginetest.Node{n, copied} {
				require.Equal(t, "latest", calledModule(t, n, "limit"))
				require.Equal(t, "latest", calledModule(t, n, current))
				require.Equal(t, "union", calledModule(t, n, restoredAs))
				require.Equal(t, "latest", handlerModuleOf(t, n, "live"))
				require.Equal(t, "union", handlerModuleOf(t, n, "saved"))
				createWith(t, n, "later", o)
				require.Equal(t, "latest", handlerModuleOf(t, n, "later"))
			}
		})
	}
}

func TestRemovedModuleRunsAgainOnlyIfItIsInstalledByHand(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := emptyNode(t)
		install(t, n, "limit", "union")
		install(t, n, "limit", "latest")
		backup := backUp(t, n)
		require.NoError(t, n.RemovePlugin(t.Context(), "limit@2"))
		for range 2 {
			restore(t, n, backup, kv.RestoreAs(kv.RestoreReplace))
			require.Equal(t, "union", calledModule(t, n, "limit"))
		}
		install(t, n, "limit", "latest")
		require.Equal(t, "latest", calledModule(t, n, "limit"))
	})
}

func TestInstallationDoesNotReplaceAHandlerThatWasRestoredOnStandby(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		from, n := emptyNode(t), emptyNode(t)
		install(t, from, "carts", "union")
		install(t, n, "carts", "latest")
		restore(t, n, backUp(t, from))
		require.NoError(t, n.RemovePlugin(t.Context(), "carts@1"))
		createWith(t, n, "carts", kv.TableOptions{})
		<-time.After(time.Second)
		install(t, n, "carts", "delete")
		require.Equal(t, "union", handlerModuleOf(t, n, "carts"))
		require.Equal(t, "delete", calledModule(t, n, "carts"))
	})
}

// observedBackup calls a function whenever a restore starts to read it.
type observedBackup struct {
	*bytes.Reader

	observe func()
}

func (b observedBackup) Seek(offset int64, whence int) (int64, error) {
	if offset == 0 && whence == io.SeekStart {
		b.observe()
	}
	return b.Reader.Seek(offset, whence)
}

func TestNewNameMeansItsNewestModuleFromTheStartEvenIfOnlyATableIsRestored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		from, n := emptyNode(t), emptyNode(t)
		install(t, from, "carts", "union")
		install(t, from, "carts", "latest")
		createWith(t, from, "carts", kv.TableOptions{})
		var seen []string
		_, err := n.Restore(t.Context(), observedBackup{backUp(t, from), func() {
			if module, err := n.ExportPlugin(t.Context(), "carts"); err == nil {
				seen = append(seen, string(module))
			}
		}}, kv.RestoreTables("carts"))
		require.NoError(t, err)
		require.NotEmpty(t, seen)
		require.NotContains(t, seen, "union")
		require.Equal(t, "latest", calledModule(t, n, "carts"))
		require.Equal(t, "union", handlerModuleOf(t, n, "carts"))
	})
}

func TestRestoredTableStaysRolledBackToAnEarlierBuiltinModule(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := halfUpgraded(t)
		a := c.Node("a")
		createWith(t, c.Node("old"), "carts", kv.TableOptions{Handler: "json"})
		finishUpgrade(t, c)
		rollBack(t, a)
		backup, other := backUp(t, a, kv.BackupTables("carts")), tagCluster(t, 2)
		for _, n := range []*enginetest.Node{a, other.Start("a", thisRelease)} {
			restore(t, n, backup, kv.RestoreAs(kv.RestoreReplace))
			c.Pass(5 * time.Second)
			require.Equal(t, "latest", handlerModuleOf(t, n, "carts"))
			require.Equal(t, kv.MergeSiblings, modeOf(t, n))
			createWith(t, n, "later", kv.TableOptions{Handler: "json"})
			require.Equal(t, "tag", handlerModuleOf(t, n, "later"))
		}
	})
}

func TestRestoredBuiltinHandlerDoesNotTakeTheNameOfAUsersPlugin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, from := halfUpgraded(t), tagCluster(t, 2).Start("a", thisRelease)
		install(t, c.Node("old"), "text", "union")
		finishUpgrade(t, c)
		createWith(t, from, "notes", kv.TableOptions{Handler: "text"})
		restoreAt(t, c.Node("a"), from)
		require.Equal(t, "union", calledModule(t, c.Node("a"), "text"))
		require.Equal(t, "tag text", handlerModuleOf(t, c.Node("a"), "notes"))
	})
}

package cli_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
)

const (
	startA      = "kvnode start --name a --data a --http 127.0.0.1:7070 --route 127.0.0.1:6222 --bootstrap-expect 2"
	startB      = "kvnode start --name b --data b --http 127.0.0.1:7071 --route 127.0.0.1:6223 --bootstrap-expect 2 --join 127.0.0.1:6222"
	createStock = `kvnode table create stock --documents --handler-config '{"/n":"sum"}'`
)

func TestNodeThatHasLostItsDiskWaitsAndCommandsWarnOfEndingTheGuarantee(t *testing.T) {
	t.Parallel()
	log := runBlocks(t, "```console\n"+`
$ `+startA+` --ready-wait 1ms &
$ `+startB+` &
$ kvnode cluster health --wait 1m
$ `+createStock+`
$ kvnode put stock tea '{"n":90}'
$ kvnode cluster health --strict
a …table stock: inside the fault model…
$ kvnode backup all.kvnode
$ kill %1; wait %1; kill %2; wait %2; rm -r a
$ `+startA+` --ready-wait 1ms &
$ until grep -q 'node waits for others' "$PAGE/log"; do sleep 0.05; done
$ kvnode cluster health  # exit code 5
a …is not ready: it is empty, and has found no member…
$ `+createStock+` --timeout 100ms  # exit code 5
$ `+startB+` &
$ kvnode cluster health --wait 1m
$ kvnode get stock tea
{"n":90}
$ kvnode table alter stock --ack local
kvnode: warning: this ends the guarantee that every edit counts once…
to keep it: leave the table at --ack all
$ kvnode cluster health --strict
a …table stock: outside the fault model…'kvnode table alter stock --ack all'…
$ kvnode table alter stock --ack all
$ kvnode cluster accept
kvnode: warning: this ends the guarantee…
$ kill $!; wait $!
$ kvnode restore all.kvnode --merge
kvnode: warning: this ends the guarantee…restored without b…
$ kvnode cluster forget b
kvnode: warning: this ends the guarantee…edits that only b had…
$ kvnode put stock tea '{"n":1}' --ack quorum  # exit code 5
kvnode: …remove --join and --bootstrap-expect from a single server…
`+"```\n")
	require.Contains(t, log, "only 1 of the 2 nodes")
}

func TestNodeThatHasFoundNobodyFailsTheStrictHealthCheck(t *testing.T) {
	t.Parallel()
	runBlocks(t, "```console\n"+`
$ KVNODE_JOIN=127.0.0.1:6223 kvnode start --name a --storage memory --http 127.0.0.1:7070 --route 127.0.0.1:6222 --ready-wait 1ms &
$ kvnode cluster health --wait 1m
$ kvnode cluster health --strict  # exit code 1
a …has found none of the nodes in --join…
`+"```\n")
}

func TestOldMachineCannotBringDeletedKeysBackAfterARestore(t *testing.T) {
	testsize.SkipUnlessFull(t)
	t.Parallel()
	const old = "kvnode start --name old --data old --http 127.0.0.1:7072 --route 127.0.0.1:6224"
	runBlocks(t, "```console\n"+`
$ `+old+` --ready-wait 1ms &
$ export KVNODE_ADDR=127.0.0.1:7072
$ kvnode cluster health --wait 1m
$ `+createStock+` && kvnode put stock tea '{"n":90}'
$ kvnode table create bank --consistency strong && kvnode put bank anna 100
$ kvnode backup all.kvnode
$ kill %1; wait %1
$ `+startA+` &
$ `+startB+` &
$ export KVNODE_ADDR=127.0.0.1:7070
$ kvnode cluster health --wait 1m
$ kvnode restore all.kvnode
$ kvnode del stock tea && kvnode put bank anna 5
$ `+old+` --join 127.0.0.1:6222 --ready-wait 1m  # exit code 1
kvnode: …was restored from a backup of the data that this node has…empty their data directories…
$ rm -r old
$ `+old+` --join 127.0.0.1:6222 &
$ until kvnode cluster voters a b old; do sleep 0.1; done
$ kvnode cluster health --wait 1m --addr 127.0.0.1:7072
$ kvnode get stock tea --addr 127.0.0.1:7072  # exit code 3
$ kvnode get bank anna --addr 127.0.0.1:7072
5
`+"```\n")
}

func TestCommandThatEndsTheGuaranteeAsksAtATerminal(t *testing.T) {
	t.Parallel()
	n, err := kvnode.Open(t.Context(), kvnode.Config{Name: "a", HTTP: "127.0.0.1:0", Route: "127.0.0.1:0", DataDir: t.TempDir()})
	require.NoError(t, err)
	defer func() { require.NoError(t, n.Close(t.Context())) }()
	_, err = n.CreateTable(t.Context(), "stock", kv.TableOptions{Documents: true})
	require.NoError(t, err)
	addr := n.HTTPAddr()
	ackOfStock := func() kv.AckLevel {
		info, err := n.Table(t.Context(), "stock")
		require.NoError(t, err)
		return info.Options.Ack
	}
	for _, command := range []string{"table alter stock --ack local", "plugin activate stock lww", "table alter stock --sync 1s"} {
		c := atConsole(t, t.TempDir(), addr, "kvnode "+command)
		require.Contains(t, c.until("continue? [y/N] "), "this ends the guarantee")
		c.press("\r")
		c.until("nothing was changed")
	}
	require.Equal(t, kv.AckAll, ackOfStock())

	for _, level := range []string{"quorum", "all"} {
		c := atConsole(t, t.TempDir(), addr, "sh -c 'kvnode table alter stock --ack "+level+"; echo done'")
		require.NotContains(t, c.until("done"), "guarantee")
	}

	c := atConsole(t, t.TempDir(), addr, "sh -c 'kvnode table alter stock --ack one; echo done'")
	c.until("continue? [y/N] ")
	c.press("y\r")
	c.until("done")
	require.Equal(t, kv.AckOne, ackOfStock())

	_, err = n.AlterTable(t.Context(), "stock", kv.TableOptions{Ack: kv.AckAll})
	require.NoError(t, err)
	c = atConsole(t, t.TempDir(), addr, "sh -c 'kvnode table alter stock --ack local --yes; echo done'")
	require.NotContains(t, c.until("done"), "[y/N]")
	require.Equal(t, kv.AckLocal, ackOfStock())

	_, err = n.AlterTable(t.Context(), "stock", kv.TableOptions{Ack: kv.AckQuorum})
	require.NoError(t, err)
	c = atConsole(t, t.TempDir(), addr, "sh -c 'kvnode table create stock --documents --ack one --or-alter --allow-data-loss --timeout 1m; echo done'")
	c.until("continue? [y/N] ")
	c.press("y\r")
	c.until("done")
	require.Equal(t, kv.AckOne, ackOfStock())
}

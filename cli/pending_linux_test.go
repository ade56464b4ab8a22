package cli_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPendingCommandsManageTheWritesOfAKilledDevice(t *testing.T) {
	t.Parallel()
	const hub = "kvnode start --name hub --http 127.0.0.1:7071 --route 127.0.0.1:6222 --data hub --storage disk --ready-wait 1ms &"
	const shop = "kvnode start --name shop --follow 127.0.0.1:7071 --http 127.0.0.1:7070 --data shop --pending-bytes 64KiB &"
	log := runBlocks(t, "```console\n"+`
$ `+hub+`
$ `+shop+`
$ kvnode cluster health --wait 1m --addr 127.0.0.1:7071
$ kvnode table create stock --handler lww --merge three-way --addr 127.0.0.1:7071
$ kvnode put stock milk 1 --addr 127.0.0.1:7071
$ kvnode pending ls --addr 127.0.0.1:7071  # exit code 2
$ kvnode pending wait --timeout 1m
$ kill %1; wait %1
$ kvnode put stock tea 7
$ kvnode put stock coffee 3
$ kvnode del stock milk
$ kill -9 %2; wait %2  # exit code 137
$ kvnode start --http 127.0.0.1:7072 --route 127.0.0.1:6223 --data shop  # exit code 1
kvnode: …shop belongs to a device…
$ kvnode start --follow 127.0.0.1:7071 --http 127.0.0.1:7072 --data hub  # exit code 1
kvnode: …hub belongs to a node…
$ `+shop+`
$ kvnode pending ls
TABLE KEY VALUE AGE STATE REASON
stock tea 7 …
stock milk (deleted) …
$ kvnode pending ls --output json
"value": "7",
$ kvnode scan stock
tea 7 pending
$ kvnode table info stock | grep ^module  # exit code 1
$ kvnode cluster status
pending 3 writes, …
$ kvnode cluster health
shop - warning offline…
$ kvnode pending wait --timeout 200ms  # exit code 5
next: the device keeps trying…
$ kvnode pending rm  # exit code 2
$ kvnode pending rm stock --all  # exit code 2
$ kvnode pending rm stock coffee
1 pending write discarded
$ kvnode pending retry --all --output json
"retried": 0
$ kvnode __complete pending rm st
stock
$ kvnode put stock large $(printf %55000s | tr ' ' x)
$ kvnode cluster health  # exit code 1
shop - degraded …of --pending-bytes…
$ kvnode put stock more $(printf %20000s | tr ' ' x)  # exit code 5
$ `+hub+`
$ kvnode pending wait --timeout 1m
$ kvnode scan stock --keys-only --addr 127.0.0.1:7071 | sort | xargs
large tea
$ kvnode cluster health
shop - healthy …
$ kill $!; wait $!
$ kvnode put stock tea 6
$ `+strings.Replace(hub, "7071", "7073", 1)+`
$ kvnode cluster health --wait 1m --addr 127.0.0.1:7073
$ kvnode table drop stock --addr 127.0.0.1:7073
$ kvnode table create stock --handler lww --merge three-way --addr 127.0.0.1:7073
$ kill $!; wait $!
$ `+hub+`
$ kvnode pending wait --timeout 1m  # exit code 4
$ kvnode pending wait --timeout 1m  # exit code 4
$ kvnode pending ls
stock tea 6 … blocked table_replaced…
$ kvnode cluster health  # exit code 1
shop - degraded 1 of its pending writes cannot be delivered…
$ kvnode pending rm --all
1 pending write discarded
$ kvnode pending wait --timeout 1m
`+"```\n")
	require.Equal(t, 1, strings.Count(log, "pending write is blocked"), log)
}

func TestADeviceHidesTheWritesOfAnotherLoginAfterSIGHUP(t *testing.T) {
	t.Parallel()
	const hub = "kvnode start --name hub --http 127.0.0.1:7071 --route 127.0.0.1:6222 --data hub --storage disk --users users.yaml --ready-wait 1ms &"
	const atHub = " --addr 127.0.0.1:7071 --token-file office.token"
	runBlocks(t, "```console\n"+`
$ kvnode user add office --admin '*' --token --users users.yaml > office.token
$ kvnode user add ann --write stock --token --users users.yaml > till.token
$ kvnode user add bob --write stock --token --users users.yaml > bob.token
$ `+hub+`
$ kvnode start --follow 127.0.0.1:7071 --follow-token-file till.token --http 127.0.0.1:7070 --data till --insecure --disk-reserve 20MiB &
$ kvnode cluster health --wait 1m`+atHub+`
$ kvnode table create stock --handler lww --merge three-way`+atHub+`
$ kvnode pending wait --timeout 1m
$ kill %1; wait %1
$ kvnode put stock refund 7
$ cp bob.token till.token; kill -HUP %2
$ until kvnode pending ls 2>&1 | grep hidden; do sleep 0.1; done
hidden: 1 pending write of the user ann…
$ kvnode user rm ann --users users.yaml
…revoke the rights first…
$ `+hub+`
$ kvnode pending wait --timeout 1m  # exit code 4
…hidden writes of another login…
$ kvnode pending ls --output json
…"user": "ann"…
$ kvnode get stock refund  # exit code 3
$ kvnode get stock refund`+atHub+`  # exit code 3
$ kvnode cluster health  # exit code 1
$ kvnode pending release bob  # exit code 3
$ kvnode pending release ann
1 pending write released
$ kvnode pending wait --timeout 1m
$ kvnode get stock refund`+atHub+`
7
$ kvnode user revoke bob --write stock --users users.yaml; kill -HUP $!
$ while kvnode get stock refund; do kvnode pending wait; done
$ kvnode config show --follow 127.0.0.1:7071 --follow-proxy http://shop:secret@127.0.0.1:7072 | grep follow-proxy
follow-proxy http://xxxxx@127.0.0.1:7072 …
`+"```\n")
}

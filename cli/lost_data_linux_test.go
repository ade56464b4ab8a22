package cli_test

import (
	"fmt"
	"strings"
	"testing"
)

// tablesOfEachFolder gives data to the folders store, consistent, shards and content.
const tablesOfEachFolder = `
$ kvnode table create t && kvnode put t k v
$ kvnode table create bank --consistency strong && kvnode put bank k v
$ kvnode table create orders --consistency strong --shards 1..2 && kvnode put orders k v
$ kvnode table create files --copies 1 && seq 1000 | kvnode put files k -`

func TestARemovedDirectoryKeepsItsLoginsAndItsAdviceWorks(t *testing.T) {
	t.Parallel()
	const start = "kvnode start --data d" + portsOfA
	runConsole(t, `
$ `+addRoot+`
$ `+start+` --users users.yaml --name a &
$ kvnode table create t && kvnode put t k v
$ kvnode table create bank --consistency strong && kvnode put bank k v
$ kill %1; wait %1
$ `+start+` --users users.yaml &
$ until kvnode get bank k; do sleep 0.1; done; mv d old
$ until test -d d/store; do sleep 0.1; done; kvnode cluster health  # exit code 1
…the data directory was removed…take a backup…empty data directory…
$ for f in users.required consistent.used node.name cluster.secret; do cmp old/$f d/$f || break; done; test $f = cluster.secret && cmp old/$f d/$f
$ kvnode backup all.kvnode; kill $!; wait $!
$ timeout 20 `+start+` --users users.yaml  # exit code 1
kvnode: …d/consistent has lost its data…
$ rm d/consistent.used; timeout 20 `+start+`  # exit code 1
kvnode: …has been served with users…
$ rm -r d
$ `+start+` --users users.yaml &
$ kvnode restore all.kvnode && kvnode get t k && kvnode get bank k
`)
}

func TestARunningNodeNoticesEachRemovedFolder(t *testing.T) {
	t.Parallel()
	commands := []string{`
$ kvnode start --data d` + portsOfA + ` &` + tablesOfEachFolder + `
$ kvnode cluster health --wait 1m`}
	for _, folder := range []string{"content", "shards", "consistent"} {
		commands = append(commands, `
$ rm -r d/`+folder+`; for i in $(seq 200); do grep -q '`+folder+` was removed' <(kvnode cluster status) && break; sleep 0.1; done
$ ! kvnode cluster health --strict
…d/`+folder+` was removed while the node was running…`)
	}
	runConsole(t, strings.Join(commands, "")+"\n")
}

// startThree starts the nodes n1 to n3. The first has the default address.
func startThree() string {
	var commands strings.Builder
	for i := range 3 {
		fmt.Fprintf(&commands, "\n$ kvnode start --name n%d --data n%[1]d --http 127.0.0.1:%d --route 127.0.0.1:%d "+
			"--join 127.0.0.1:6222,127.0.0.1:6223,127.0.0.1:6224 &", i+1, 7070+i, 6222+i)
	}
	return commands.String()
}

func TestStrongTablesWithoutAnyCopyAreNotReadyUntilTheOperatorActs(t *testing.T) {
	t.Parallel()
	lose := `
$ kill $(jobs -p); wait; rm -r n?/consistent` + startThree() + `
$ for i in $(seq 100); do grep -q 'all copies are lost' <(kvnode cluster health) && break; sleep 0.2; done; sleep 1
$ kvnode get bank k  # exit code 5
kvnode: …no reachable node has a copy…
$ ! kvnode cluster health
…all copies are lost…`
	runConsole(t, startThree()+`
$ kvnode cluster health --wait 1m
$ kvnode table create bank --consistency strong && kvnode put bank k v && kvnode backup all.kvnode`+lose+`
$ kvnode restore all.kvnode bank && kvnode cluster health --wait 1m && kvnode get bank k`+lose+`
$ kvnode table create bank --consistency strong && kvnode cluster health --wait 1m`+lose+`
$ kvnode table drop bank && kvnode cluster health --wait 1m
$ kvnode get bank k  # exit code 3
`)
}

func TestANodeThatJoinsOnlyItselfDoesNotStartWithoutAFolder(t *testing.T) {
	t.Parallel()
	const start = "kvnode start --data d --join 127.0.0.1:6222 --bootstrap-expect 1" + portsOfA
	runConsole(t, `
$ `+start+` &
$ kvnode table create bank --consistency strong
$ kill %1; wait %1; rm -r d/consistent; timeout 20 `+start+`  # exit code 1
kvnode: …d/consistent has lost its data…
`)
}

func TestMembersThatHaveAllLostTheirStoresServeAfterTheAdvisedStep(t *testing.T) {
	t.Parallel()
	runConsole(t, startThree()+`
$ kvnode cluster health --wait 1m
$ kill $(jobs -p); wait; rm -r n?/store`+startThree()+`
$ until test -e n1/store.incomplete -a -e n2/store.incomplete -a -e n3/store.incomplete; do sleep 0.1; done; ! kvnode cluster health
…remove n1/store.incomplete, and that file at every other member…
$ rm n?/store.incomplete; kvnode cluster health --wait 1m
`)
}

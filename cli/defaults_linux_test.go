package cli_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// The tests in this file start nodes with the shortest commands. They add only free ports, and a short --ready-wait.
const (
	portsOfA = " --http 127.0.0.1:7070 --route 127.0.0.1:6222 --ready-wait 1ms"
	portsOfB = " --http 127.0.0.1:7071 --route 127.0.0.1:6223 --ready-wait 1ms"
	addRoot  = "kvnode user add root --admin '*' --token --users users.yaml >token && export KVNODE_TOKEN_FILE=token"
)

func runConsole(t *testing.T, commands string) string {
	t.Helper()
	return runBlocks(t, "```console"+commands+"```\n")
}

func TestTablesAreOnDiskUnlessTheyAreCachesOrAskForMemory(t *testing.T) {
	t.Parallel()
	log := runConsole(t, `
$ kvnode start`+portsOfA+` &
$ kvnode table create t && kvnode put t k v
$ kvnode table create 0 --type redis && kvnode put 0 k v
$ kvnode table create cache --evict lru && kvnode put cache k v
$ kvnode table create chosen --storage memory && kvnode put chosen k v
$ kill %1; wait %1
$ kvnode start`+portsOfA+` &
$ kvnode get t k
v
$ kvnode get 0 k
v
$ kvnode get cache k  # exit code 3
$ kvnode get chosen k  # exit code 3
$ kvnode cluster health --strict
$ kvnode table create chosen && kvnode table create chosen --or-alter && kvnode table ls
chosen …memory…
$ kvnode backup all.kvnode && kvnode table drop chosen && kvnode restore all.kvnode --merge && kvnode cluster health --strict
$ kvnode table alter cache --evict none
$ kvnode cluster health --strict  # exit code 1
…table cache: the keys are only in memory…
$ kvnode table alter cache --storage memory
$ kvnode cluster health --strict
$ kvnode table drop cache && kvnode table create cache --evict lru && kvnode table alter cache --evict none
$ kvnode cluster health --strict  # exit code 1
`)
	require.Regexp(t, `its data is in /.*/kvnode-data;`, log)
	require.NotContains(t, log, "came back empty")
}

func TestANodeWhoseFolderIsRemovedSaysSoAndWritesItsTablesAgain(t *testing.T) {
	t.Parallel()
	runConsole(t, `
$ kvnode start`+portsOfA+` &
$ kvnode table create t && kvnode put t k v && rm -r kvnode-data
$ until test -d kvnode-data/store && kvnode put t later v; do sleep 0.1; done
$ kvnode cluster health  # exit code 1
…the data directory was removed…
$ kill %1; wait %1
$ kvnode start`+portsOfA+` &
$ kvnode get t k && kvnode get t later
`)
}

func TestTheDefaultFolderDependsOnTheNameAndNeedsANodeThatJoinsNobody(t *testing.T) {
	t.Parallel()
	runConsole(t, `
$ kvnode start --join 127.0.0.1:6223`+portsOfA+`  # exit code 2
kvnode: …--data…--storage memory…
$ kvnode start --storage memory`+portsOfA+` &
$ kvnode table create t && kvnode config show
$ kill %1; wait %1; test -z "$(ls -A)"
$ kvnode start --name a`+portsOfA+` &
$ kvnode start --name b`+portsOfB+` &
$ ls
kvnode-data-a
kvnode-data-b
$ touch kvnode-data-c
$ kvnode start --name c --http 127.0.0.1:0 --route 127.0.0.1:0  # exit code 1
kvnode: …kvnode-data-c…--data…--storage memory…
`)
}

func TestANodeThatHasLostItsDiskWaitsForTheNodesInJoin(t *testing.T) {
	t.Parallel()
	// Each node is in the list under two names.
	const join = " --join 127.0.0.1:6222,127.0.0.1:6223,localhost:6222,localhost:6223"
	runConsole(t, `
$ kvnode start --name a --data a`+portsOfA+join+` &
$ kvnode start --name b --data b`+portsOfB+join+` &
$ kvnode cluster health --wait 1m
$ kvnode table create stock --documents --handler-config '{"/n":"sum"}' && kvnode put stock tea '{"n":90}'
$ kvnode cluster health --strict
$ kill %1; wait %1; kill %2; wait %2; rm -r a
$ kvnode start --name a --data a`+portsOfA+join+` &
$ kvnode table create stock --documents  # exit code 5
kvnode: …it is empty, and has found no member…
$ kvnode start --name b --data b`+portsOfB+join+` &
$ until kvnode cluster health --wait 1m; do sleep 0.1; done
$ kvnode get stock tea
{"n":90}
`)
}

func TestStrictHealthFailsForAMemberThatWouldServeAloneWithoutItsDisk(t *testing.T) {
	t.Parallel()
	runConsole(t, `
$ kvnode start --name a`+portsOfA+` &
$ kvnode cluster health --wait 1m && kvnode cluster health --strict
$ kvnode start --name b --data b --join 127.0.0.1:6222`+portsOfB+` &
$ kvnode cluster health --wait 1m --addr 127.0.0.1:7071
$ kvnode cluster health --strict  # exit code 1
a …has neither --join nor --bootstrap-expect…
`)
}

func TestANodeThatHasFoundNobodySaysSoInItsErrors(t *testing.T) {
	t.Parallel()
	const alone = "KVNODE_JOIN=127.0.0.1:6223 kvnode start --name a --data a --bootstrap-expect 1" + portsOfA + " &"
	runConsole(t, `
$ `+alone+`
$ kvnode get stock tea  # exit code 3
kvnode: …has found none of the nodes in --join…
$ kvnode table create stock --documents && kvnode put stock tea '{"n":90}'
$ seen=$(kvnode get stock tea --output json | sed -n 's/^  "context": "\(.*\)".*/\1/p') && echo '{"n":90}' >base.json
$ kill %1; wait %1; rm -r a
$ `+alone+`
$ kvnode table create stock --documents
$ kvnode put stock tea '{"n":89}' --context "$seen" --base-file base.json --timeout 1s  # exit code 5
kvnode: …has found none of the nodes in --join…
`)
}

func TestANodeWithoutUsersStaysOnLoopback(t *testing.T) {
	t.Parallel()
	runConsole(t, `
$ kvnode start --http 0.0.0.0:0 --route 127.0.0.1:0  # exit code 2
kvnode: --http …--users…--insecure…
$ kvnode config show --resp :6379  # exit code 2
$ kvnode config show --route 192.0.2.1:1  # exit code 2
$ kvnode config show --advertise a.example:1  # exit code 2
$ kvnode config show --follow 127.0.0.1:1 --http '[::]:1'  # exit code 2
$ kvnode config show --follow 127.0.0.1:1 --follow-token-file token  # exit code 2
kvnode: …--users…--insecure…
$ kvnode config show --follow 127.0.0.1:1 --follow-token-file token --users users.yaml
$ kvnode config show --route 192.0.2.1:1 --cluster-secret-file secret
$ export KVNODE_INSECURE=true
$ kvnode config show --http :1 --resp :2 --route :3
$ kvnode config show --follow 127.0.0.1:1 --follow-token-file token --http :1
`)
}

func TestANodeWithUsersLetsNobodyJoinWithoutItsSecret(t *testing.T) {
	t.Parallel()
	const a = "kvnode start --name a --data a --users users.yaml" + portsOfA
	const b = "kvnode start --name b --data b --join 127.0.0.1:6222" + portsOfB
	runConsole(t, `
$ `+addRoot+`
$ `+a+` &
$ kvnode table create t && kvnode put t k v
$ kill -HUP %1
$ `+b+` --ready-wait 3s  # exit code 1
kvnode: …secret…
$ `+b+` --users users.yaml  # exit code 1
kvnode: …--cluster-secret-file…routes.md…
$ `+b+` --users users.yaml --cluster-secret-file a/cluster.secret &
$ kvnode cluster health --wait 1m --addr 127.0.0.1:7071
$ kill %1; wait %1
$ `+a+` &
$ kvnode cluster health --wait 1m
$ kill $!; wait $!; rm a/cluster.secret
$ `+a+`  # exit code 1
kvnode: …--cluster-secret-file…routes.md…
`)
}

func TestOnlyItsOwnerCanReadTheFileOfANewToken(t *testing.T) {
	t.Parallel()
	runConsole(t, `
$ umask 022
$ kvnode user add root --admin '*' --token --users users.yaml > first.token
$ kvnode user token root --users users.yaml > second.token
$ kvnode user ls --users users.yaml > list
$ stat -c '%a %n' first.token second.token list
600 first.token
600 second.token
644 list
`)
}

func TestARestoreRemovesNoUniqueIndex(t *testing.T) {
	t.Parallel()
	runConsole(t, `
$ kvnode start`+portsOfA+` &
$ kvnode table create users --consistency strong && kvnode put users anna '{"email":"a"}'
$ kvnode backup old.kvnode && kvnode table index add users email --unique && kvnode backup new.kvnode
$ kvnode restore old.kvnode --replace  # exit code 4
…the backup lacks its unique index on "email"…
$ kvnode restore new.kvnode --replace
$ kvnode put users ben '{"email":"a"}'  # exit code 4
$ kvnode table index drop users email && kvnode restore old.kvnode --replace
`)
}

func TestALoneNodeThatHasLostPartOfItsDirectoryDoesNotStart(t *testing.T) {
	t.Parallel()
	const start = "kvnode start --data d" + portsOfA
	commands := []string{`
$ ` + start + ` &
$ kvnode table create t && kvnode put t k v
$ kvnode table create bank --consistency strong && kvnode put bank k v
$ kvnode table create orders --consistency strong --shards 1..2 && kvnode put orders k v
$ kvnode table create files --copies 1 && seq 1000 | kvnode put files k -
$ kvnode backup all.kvnode; kill -KILL %1; wait %1; true`}
	for _, part := range []string{"store/pebble", "store", "consistent/pebble", "consistent", "shards/pebble", "shards", "content"} {
		folder, _, _ := strings.Cut(part, "/")
		commands = append(commands, `
$ mv d/`+part+` away; timeout 20 `+start+`  # exit code 1
kvnode: …d/`+folder+` has lost its data…restore a backup…remove d/`+folder+`.used…
$ mv away d/`+part)
	}
	runConsole(t, strings.Join(commands, "")+`
$ `+start+` &
$ until kvnode get t k && kvnode get bank k && kvnode get orders k && kvnode get files k; do sleep 0.1; done
$ kill $!; wait $!; rm -r d/store/pebble/* d/store.used
$ `+start+` &
$ kvnode get t k  # exit code 3
$ kvnode restore all.kvnode t && kvnode get t k
`)
}

func TestAMemberThatHasLostPartOfItsDirectoryWaitsForAnotherAndCopies(t *testing.T) {
	t.Parallel()
	const a, b = "kvnode start --name a --data a" + portsOfA + " &", "kvnode start --name b --data b --join 127.0.0.1:6222" + portsOfB + " &"
	runConsole(t, `
$ `+a+`
$ `+b+`
$ kvnode cluster health --wait 1m --addr 127.0.0.1:7071
$ kvnode table create t && kvnode put t k v
$ kill %1; wait %1; kill %2; wait %2; rm -r a/store/pebble
$ `+a+`
$ kvnode get t k --timeout 2s  # exit code 5
$ `+b+`
$ until kvnode cluster health --wait 1m; do sleep 0.1; done
$ kvnode get t k
v
`)
}

func TestADirectoryThatHasHadUsersIsNotServedWithoutThem(t *testing.T) {
	t.Parallel()
	const start = "kvnode start --data d" + portsOfA
	runConsole(t, `
$ `+addRoot+`
$ `+start+` --users users.yaml &
$ kvnode table create t && kvnode put t k v
$ kill %1; wait %1; unset KVNODE_TOKEN_FILE
$ timeout 20 `+start+`  # exit code 1
kvnode: …--users…--insecure…remove d/users.required…
$ `+start+` --insecure &
$ kvnode get t k
$ kill $!; wait $!; timeout 20 `+start+`  # exit code 1
$ rm token; kvnode user token root --replace --users users.yaml >new.token
$ `+start+` --users users.yaml &
$ kvnode get t k --token-file new.token
$ kill $!; wait $!; rm d/users.required
$ `+start+` &
$ kvnode get t k
`)
}

func TestANodeRestrictsOnlyItsOwnFolders(t *testing.T) {
	t.Parallel()
	runConsole(t, `
$ umask 022; mkdir -p d/content.old d/store.bak d/journal d/store.aside-1 d/shards.until-20270105-120000.000
$ kvnode start --data d`+portsOfA+` &
$ cd d; stat -c '%a %n' content.old store.bak journal store.aside-1 shards.until-*
755 content.old
755 store.bak
700 journal
700 store.aside-1
700 shards.until-20270105-120000.000
`)
}

func TestARestoreKeepsTheOtherIndexesOfAStrongTable(t *testing.T) {
	t.Parallel()
	runConsole(t, `
$ kvnode start`+portsOfA+` &
$ kvnode table create users --consistency strong --shards 1..2 && kvnode backup sharded.kvnode && kvnode table drop users
$ kvnode table create users --consistency strong && kvnode put users anna '{"city":"Bern","tags":["x"]}'
$ kvnode put users long "{\"tags\":[$(seq -s, 9999)]}" && kvnode backup long.kvnode && kvnode del users long
$ kvnode table index add users tags && kvnode backup old.kvnode && kvnode table index drop users tags
$ kvnode table index add users city && kvnode table index add users tags --each && kvnode put users ben '{"city":"Bern"}'
$ kvnode restore old.kvnode --replace
$ kvnode scan users --count --index city --equal Bern
1
$ kvnode scan users --count --index tags --equal x
1
$ ! kvnode restore sharded.kvnode --replace
…index on "city"…drop that index…
$ ! kvnode restore long.kvnode --replace
…"long"…
$ kvnode scan users --count --index city --equal Bern
1
`)
}

func TestANodeNamesTheFolderThatItWouldHaveWithOrWithoutAName(t *testing.T) {
	t.Parallel()
	log := runConsole(t, `
$ kvnode start --name a`+portsOfA+` &
$ kill $!; wait $!
$ kvnode start`+portsOfA+` &
$ kill $!; wait $!
$ kvnode start --name b`+portsOfA+` &
`)
	require.Equal(t, 2, strings.Count(log, "it does not use"), log)
	require.Contains(t, log, "it does not use kvnode-data-a,")
	require.Contains(t, log, "it does not use kvnode-data,")
}

func TestAnEmptyDataFlagAndMisspeltVariablesAreRefused(t *testing.T) {
	t.Parallel()
	runConsole(t, `
$ kvnode config show --data ''  # exit code 2
kvnode: --data is empty…
$ KVNODE_USRES=users.yaml kvnode config show  # exit code 2
kvnode: …KVNODE_USRES…KVNODE_USERS…
$ KVNODE_USERS_FILE=users.yaml kvnode config show  # exit code 2
$ KVNODE_CLUSTER_SECRET=x kvnode config show  # exit code 2
$ KVNODE_DATA_DIR=d timeout 20 kvnode start`+portsOfA+`  # exit code 2
$ KVNODE_DATADIR=d kvnode config show  # exit code 2
$ KVNODE_USERSFILE=users.yaml kvnode config show  # exit code 2
$ KVNODE_MAXMEMORY=1GiB kvnode config show  # exit code 2
$ (unset KVNODE_TIMEOUT; KVNODE_TIMOUT=1s kvnode version)  # exit code 2
$ KVNODE_DATA_DIR=d kvnode config show --data d
$ KVNODE_DATA_DIR=d kvnode version
$ export KVNODE_SERVICE_HOST=192.0.2.1 KVNODE_SERVICE_PORT=7070 KVNODE_SERVICE_PORT_HTTPS=7070 KVNODE_PORT=tcp://192.0.2.1:7070
$ export KVNODE_PORT_7070_TCP_ADDR=192.0.2.1 KVNODE_ROUTE_PORT=tcp://192.0.2.1:6222 KVNODE_NODES_SERVICE_HOST=192.0.2.1
$ KVNODE_USER=anna KVNODE_TOKEN=x KVNODE_PASSWORD=x KVNODE_ROOT=/opt KVNODE_USRES= kvnode config show
$ KVNODE_USERS=users.yaml kvnode version
`)
}

func TestANodeWithUsersMakesNoSecretWhileMembersAreCallingIt(t *testing.T) {
	t.Parallel()
	const a = "kvnode start --name a --users users.yaml" + portsOfA + " --ready-wait 3s"
	runConsole(t, `
$ `+addRoot+`
$ kvnode start --name b --data b --join 127.0.0.1:6222`+portsOfB+` &
$ timeout 20 `+a+` --storage memory  # exit code 1
kvnode: …--cluster-secret-file…routes.md…
$ timeout 20 `+a+`  # exit code 1
kvnode: …--cluster-secret-file…routes.md…
$ test ! -e kvnode-data-a/cluster.secret && kill %1 && wait %1
$ `+a+` --storage memory &
$ kvnode table create t
`)
}

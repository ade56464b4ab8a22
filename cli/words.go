package cli

import (
	"slices"
	"strings"
)

// synonym are words of other tools for a command of this one. They are hints, never aliases: whatever is done here has one name.
type synonym struct{ ours, theirs string }

// commandSynonyms are what redis-cli, etcdctl, nats and kubectl call the commands at a path, and what people guess. Several commands are separated by '|'.
func commandSynonyms(path string) []synonym {
	switch path {
	case "kvnode":
		return topLevelSynonyms()
	case "kvnode table":
		return []synonym{
			{"ls", "list all"},
			{"info", "show describe status stat stats inspect view"},
			{"create", "add new make mk init"},
			{"alter", "edit update change modify"},
			{"drop", "delete del rm remove destroy"},
			{"clear", "truncate empty flush purge wipe reset"},
		}
	case "kvnode plugin":
		return []synonym{
			{"ls", "list all"},
			{"show", "info describe get inspect view status"},
			{"install", "add load upload push deploy put apply update upgrade"},
			{"rm", "delete del remove uninstall drop erase"},
			{"activate", "enable use set start attach switch"},
			{"disable", "stop off deactivate detach"},
			{"rollback", "undo revert back previous"},
			{"export", "download pull save"},
			{"new", "create init scaffold generate"},
			{"build", "compile make"},
			{"test", "run exec"},
			{"check", "verify lint validate"},
			{"bench", "measure perf"},
			{"logs", "output tail print"},
			{"shadow", "compare canary diff"},
		}
	case "kvnode conflict":
		return []synonym{
			{"ls", "list all"},
			{"show", "info describe get inspect view"},
			{"resolve", "fix merge solve choose pick decide"},
			{"settle", "accept close finish commit"},
			{"replay", "rerun retry simulate"},
			{"export", "dump save"},
		}
	default:
		return adminSynonyms(path)
	}
}

// adminSynonyms is commandSynonyms for the commands that set a cluster up and look after it.
func adminSynonyms(path string) []synonym {
	switch path {
	case "kvnode cluster":
		return []synonym{
			{"members", "list ls all nodes node member peers peer servers"},
			{"status", "info show describe get stats"},
			{"health", "ping check healthz alive ready"},
			{"forget", "remove rm delete del leave evict decommission"},
			{"kvnode start --join", "join add meet"},
		}
	case "kvnode config":
		return []synonym{
			{"show", "get view print dump list ls check validate"},
			{"kvnode start --config", "set edit rewrite"},
		}
	case "kvnode user":
		return []synonym{
			{"add", "create new setuser"},
			{"ls", "get show info getuser"},
			{"rm", "del remove deluser"},
			{"grant", "grant-role grant-permission allow"},
			{"revoke", "revoke-role revoke-permission deny"},
			{"passwd", "password"},
		}
	case "kvnode cert":
		return []synonym{{"create-ca|create-node|create-client", "create new generate init issue"}}
	default:
		return nil
	}
}

// topLevelSynonyms are what stands right behind the program's name elsewhere.
func topLevelSynonyms() []synonym {
	return []synonym{
		{"put", "set hset write store insert add update upsert replace edit apply assign publish pub"},
		{"put|get|del|match|watch", "kv"},
		{"put --from|restore", "import load"},
		{"put --from", "mset hmset"},
		{"put --if-absent", "setnx hsetnx"},
		{"put --ttl", "setex psetex ex px"},
		{"put --ttl|expire", "lease"},
		{"expire", "pexpire expireat pexpireat expiry getex touch keep-alive renew"},
		{"incr", "incrby hincrby increment counter sequence"},
		{"restore", "recover"},
		{"match --output json|backup", "export"},
		{"get", "read fetch cat hget value exists"},
		{"get TABLE KEY KEY...", "mget hmget"},
		{"explain", "why debug object history"},
		{"del", "delete rm remove unset unlink erase hdel"},
		{"table ls|match", "ls list"},
		{"match", "search find query filter grep"},
		{"match --keys-only", "keys key hkeys"},
		{"scan", "entries getall hgetall hscan range zrange zrangebylex"},
		{"scan --count", "dbsize count hlen"},
		{"backup", "dump snapshot save bgsave"},
		{"watch", "subscribe sub psubscribe monitor tail follow observe listen stream changes events"},
		{"table", "tables bucket buckets collection collections database databases db keyspace namespace namespaces"},
		{"table info", "describe stat"},
		{"table clear", "flushall flushdb truncate purge empty"},
		{"start", "run serve server daemon up launch boot"},
		{"start --join", "join meet"},
		{"cluster status", "info status stats"},
		{"cluster health", "health healthz ping alive ready"},
		{"cluster health|cluster status", "endpoint"},
		{"user", "users acl role roles"},
		{"cert", "certs certificate tls"},
		{"completion", "completions complete autocomplete"},
		{"cluster members", "members member nodes node peers peer servers"},
		{"cluster forget", "leave evict decommission"},
		{"plugin", "plugins handler handlers module modules function functions script eval wasm"},
		{"plugin install", "upload deploy push"},
		{"conflict", "conflicts sibling siblings"},
		{"conflict resolve", "merge fix"},
		{"help", "man usage doc docs commands ?"},
	}
}

// commandsFor names what another tool's word means at a path, if anything.
func commandsFor(path, word string) []string {
	for _, s := range commandSynonyms(path) {
		if slices.Contains(strings.Fields(s.theirs), word) {
			return strings.Split(s.ours, "|")
		}
	}
	return nil
}

// alternativeFor says what to do instead of something that other tools have and this one has not, in words that end with a space.
func alternativeFor(word string) string {
	switch word {
	case "stop", "shutdown", "quit", "exit", "down", "kill", "restart":
		return "A node ends in order when its process is interrupted. "
	case "ttl", "pttl", "expiretime", "timetolive":
		return "'kvnode get TABLE KEY --siblings' shows the time that a key has left; 'kvnode expire TABLE KEY TIME' and 'kvnode put --ttl' set it. "
	case "decr", "decrby", "decrement", "by":
		return "'kvnode incr TABLE KEY N' adds N, and 'kvnode incr TABLE KEY -1' counts down. "
	case "append":
		return "Read the key, and put it with --if-unchanged and the context that you have read. "
	case "multi", "exec", "begin", "commit", "transaction", "txn":
		return "'kvnode txn' runs a transaction on strong tables, which 'kvnode table create TABLE --consistency strong' creates. "
	case "lock", "unlock", "elect":
		return "In a strong table, 'kvnode put TABLE KEY OWNER --if-absent --ttl 30s' takes a lock, and " +
			"'kvnode txn if TABLE KEY value OWNER del TABLE KEY' releases it. "
	case "prefix", "from-key", "keys-only", "count-only":
		return "'kvnode scan TABLE' reads ranges, with --prefix, --from, --to, --limit, --keys-only and --count. "
	case "pattern", "scan":
		return "'kvnode match' takes patterns such as 'a*'. "
	case "select", "use":
		return "Each command names its table, and 'kvnode table ls' lists them. "
	case "auth", "login":
		return "Each command logs in, by --user or --token-file; 'kvnode start --users FILE' makes a node ask for that. "
	case "print-value-only", "raw":
		return "'kvnode get TABLE KEY' prints the value alone. "
	case "rev", "revision", "compact", "compaction":
		return "No history of keys is kept; 'kvnode watch --since TOKEN' tells what has changed. "
	case "insecure", "insecure-skip-tls-verify":
		return "Certificates are always verified: name their authority with --cacert. "
	default:
		return ""
	}
}

// flagSynonyms are the flags of other tools for those of this one. The first of several that the command has is meant.
func flagSynonyms() []synonym {
	return []synonym{
		{"output json", "json"},
		{"output", "o format w write-out"},
		{"http|addr", "host p port address url u server s"},
		{"http", "listen bind listen-client-urls"},
		{"addr", "endpoints endpoint node"},
		{"password-file", "password pass a"},
		{"token-file", "token bearer"},
		{"user", "username login askpass"},
		{"tls-ca|cacert", "ca ca-cert ca-file cafile tlsca trusted-ca-file certificate-authority"},
		{"tls-cert|cacert", "tls ssl"},
		{"tls-cert|cert", "cert-file tlscert client-certificate"},
		{"tls-key|key", "key-file tlskey client-key"},
		{"timeout", "command-timeout dial-timeout request-timeout wait"},
		{"join", "peers peer seed seeds initial-cluster retry-join routes"},
		{"advertise", "advertise-address advertise-addr initial-advertise-peer-urls"},
		{"data", "dir data-dir datadir"},
		{"cluster", "cluster-name cluster_name"},
		{"from", "f file input"},
		{"count", "count-only"},
		{"keys-only", "keys"},
		{"reverse", "order desc descend"},
		{"after", "cursor continue page"},
		{"since", "rev revision resume"},
		{"match", "pattern glob"},
		{"yes", "y force"},
		{"if-absent", "nx if-not-exists"},
		{"if-unchanged", "cas if-match prev-value"},
		{"limit|count", "n max"},
		{"ttl", "ex px expire expires expiry expiration lease max-age"},
		{"storage disc|ttl none", "persist persistent"},
		{"storage disc", "persistence durable durability disc disk on-disc on-disk"},
		{"storage memory", "memory in-memory ram"},
		{"sync", "fsync appendfsync"},
	}
}

// isFileFlag says whether other tools have a flag of this name for a file that is read or written.
func isFileFlag(name string) bool {
	return slices.Contains([]string{"o", "out", "output-file", "to", "f", "file", "i", "in", "input", "from"}, name)
}

// flagFor names the flag of this tool, out of those that a command has, for one of another, if there is any.
func flagFor(flags []string, word string) string {
	for _, s := range flagSynonyms() {
		if !slices.Contains(strings.Fields(s.theirs), word) {
			continue
		}
		for flag := range strings.SplitSeq(s.ours, "|") {
			if name, _, _ := strings.Cut(flag, " "); slices.Contains(flags, name) {
				return flag
			}
		}
	}
	return ""
}

package shell

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net/http"
	"slices"
	"strings"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/plugins"
	"github.com/kvnode/kvnode/plugins/abi"
	"github.com/kvnode/kvnode/rest"
)

// badModule is the hint for a module that cannot be loaded.
const badModule = "a plugin must be a WebAssembly module with the exports and imports that docs/guides/handlers.md " +
	"describes; the SDK takes care of the exports"

// writeCaveat is appended to hints for failures that leave the outcome of a write unknown.
const writeCaveat = "; a write may have been applied: read it back before you retry"

// IsReadOnly reports whether the commands of this name, at any level, never write.
func IsReadOnly(command string) bool {
	return slices.Contains([]string{"get", "match", "scan", "count", "watch", "query", "explain", "ls", "info", "show", "logs", "status", "members", "sites", "replicas", "wait", "health", "backup", "check", "keys", "trash", "edits", "invitations"}, command)
}

// hint is hintFor without the writeCaveat if the command is read-only, and without advice on
// idempotency keys if it takes none.
func (sh *Shell) hint(err error) string {
	hint := hintFor(err)
	if !sh.TakesIdempotencyKey && hint == HintForCode("outcome_unknown") {
		return "see 'kvnode cluster health', and check the result before you repeat the command"
	}
	if sh.ReadOnly {
		return strings.TrimSuffix(hint, writeCaveat)
	}
	return hint
}

// hintFor returns advice on what to do about an error, or "" if its message already has some.
func hintFor(err error) string {
	switch {
	case errors.Is(err, errUsage):
		return ""
	case errors.Is(err, kvnode.ErrExitOnTrap):
		return "start it again with the same --name, or let a supervisor do so"
	}
	if hasBadRules(err) {
		return "correct the rules in the plugin's source, and run 'kvnode plugin build'"
	}
	if errors.Is(err, plugins.ErrModule) {
		return badModule
	}
	if wrong, ok := errors.AsType[*misnamedError](err); ok {
		return wrong.hint()
	}
	if _, ok := errors.AsType[*noTableError](err); ok {
		return "list the tables with 'kvnode table ls'"
	}
	if errors.Is(err, kv.ErrIndexBuilding) { // another node would not help
		return ""
	}
	if strings.Contains(err.Error(), "this request needs the cluster") { // a device has said what would work
		return ""
	}
	if isBareNoQuorum(err) {
		return "see which nodes are down with 'kvnode cluster health'"
	}
	step := cmp.Or(connectionHint(err), HintForCode(rest.ProblemOf(err).Code))
	if at, ok := errors.AsType[*KeyError](err); ok {
		return at.ExpandHint(cmp.Or(at.Hint, step))
	}
	return step
}

// hasBadRules reports whether a module is refused for the merge rules that its author has written. Such an error has
// no code of its own.
func hasBadRules(err error) bool {
	isBadModule := errors.Is(err, plugins.ErrModule) || errors.Is(err, kv.ErrBadModule)
	causes := []string{"module: in its rules,", "module: its rules have", "module: " + abi.ExportMergeRules + ":"}
	return isBadModule && slices.ContainsFunc(causes, func(cause string) bool { return strings.Contains(err.Error(), cause) })
}

// isBareNoQuorum reports whether err is a no_quorum error that has no advice of its own.
func isBareNoQuorum(err error) bool {
	hasNoAdvice := strings.HasSuffix(err.Error(), "nothing was written") || strings.HasSuffix(err.Error(), "this attempt was not applied")
	return rest.ProblemOf(err).Code == "no_quorum" && hasNoAdvice
}

// HintForCode returns the hint for an error code of package rest.
func HintForCode(code string) string {
	switch code {
	case "not_found":
		return "list the keys with 'kvnode match TABLE \"*\"'"
	case "table_exists":
		return "see the options with 'kvnode table info TABLE' and 'kvnode table create --help'"
	case "bad_pattern":
		return "see 'kvnode match --help'; a backslash escapes the next character"
	case "bad_module":
		return badModule
	case "not_open":
		return "see the key's current versions with 'kvnode get TABLE KEY --siblings'"
	case "conflict":
		return "read the key again with 'kvnode get TABLE KEY --output json' and write with its context, or with --if-absent if it no longer exists"
	case "stale_context":
		return "this attempt was not applied; give --base-file with the value that you had read, or use 'kvnode edit TABLE KEY'"
	case "not_number":
		return "see the value with 'kvnode get TABLE KEY', or with --number as a counter; 'kvnode put TABLE KEY N' sets a counter"
	case "too_many_siblings":
		return "read the key and write it without --context, which replaces all siblings"
	default:
		return hintForNodeCode(code)
	}
}

// hintForNodeCode is HintForCode for errors that concern the nodes or the way to them.
func hintForNodeCode(code string) string {
	switch code {
	case "content_lost", "content_unavailable":
		return "list the affected keys with 'kvnode content check TABLE'"
	case "not_ready", "closed", "overloaded":
		return "try again, or use another node with --addr; 'kvnode cluster members' lists them"
	case "stale":
		return "use a node or another replica with --addr; 'kvnode cluster status' shows which node this replica follows"
	case "not_acknowledged":
		return "it may have been applied: read it back before you retry; see which nodes are connected with " +
			"'kvnode cluster members', or choose a lower level if the command has --ack"
	case "outcome_unknown":
		return "retry with the same --idempotency-key, on any node; if it had none, first read back what you wrote"
	case "lock_lost":
		return "check what the command has left unfinished; a longer --ttl and several nodes in --addr outlast more failures"
	case "peer_failed":
		return "use another node with --addr" + writeCaveat
	case "unreachable":
		return "start a node with 'kvnode start', or name a running one with --addr or KVNODE_ADDR"
	case "unauthenticated":
		return "log in with --user NAME, with --token-file FILE or KVNODE_TOKEN, or with --cert FILE --key FILE"
	case "forbidden":
		return "ask an admin for access, or log in as another user with --user or --token-file"
	case "bad_answer":
		return "check the port in --addr and, behind a proxy, the path, as in http://HOST:PORT/PATH"
	case "deadline_exceeded":
		return "wait longer with --timeout, or use another node with --addr" + writeCaveat
	default:
		return ""
	}
}

// HasConnectionHint reports whether an error is a connection failure with a hint of its own, which a
// command should not replace.
func HasConnectionHint(err error) bool { return connectionHint(err) != "" }

// connectionHint returns the hint for a connection failure whose specific cause is known.
func connectionHint(err error) string {
	switch {
	case errors.Is(err, rest.ErrWantsTLS):
		return "start the address with https://, and give the node's CA with --cacert FILE"
	case errors.Is(err, http.ErrSchemeMismatch):
		return "the node does not use TLS: start the address with http://"
	case errors.As(err, new(x509.UnknownAuthorityError)):
		return "give the CA that signed the node's certificate with --cacert FILE or KVNODE_CACERT"
	case errors.As(err, new(x509.HostnameError)):
		return "use a name from the node's certificate in --addr, or issue the node a certificate for this name"
	case errors.As(err, new(*tls.CertificateVerificationError)):
		return "check this machine's clock, or give the node a new certificate"
	case errors.Is(err, rest.ErrCertificateRefused):
		return "give a valid certificate, signed by a CA that the node trusts, with --cert FILE --key FILE"
	case errors.Is(err, rest.ErrRedirected):
		return "if you trust that address, use it in --addr"
	case errors.Is(err, rest.ErrFromProxy) && errors.Is(err, rest.ErrRequestTooLarge):
		return "raise the proxy's limit (client_max_body_size in nginx), or send less at once"
	case errors.Is(err, rest.ErrFromProxy):
		return "check that the node behind the proxy is running, and the proxy's timeouts" + writeCaveat
	case errors.Is(err, rest.ErrNotResponding):
		return "the node is frozen or unreachable: use another node with --addr" + writeCaveat
	case errors.Is(err, rest.ErrNotRepeated):
		return "read back what you wrote before you retry"
	case errors.Is(err, kv.ErrNotReady) && strings.Contains(err.Error(), "the device is offline"):
		return "try again once the device is connected: 'kvnode pending wait' returns then"
	case errors.Is(err, kv.ErrNotReady) && strings.Contains(err.Error(), "the device has no copy for"):
		return "connect the device, or give it its previous login again"
	case errors.Is(err, access.ErrUnauthenticated) && strings.Contains(err.Error(), "forwarded to the cluster"):
		return "log in as a user of the cluster, with --user NAME, or with --token-file FILE or KVNODE_TOKEN"
	case errors.Is(err, rest.ErrBadAnswer) && strings.Contains(err.Error(), "does not speak HTTP"):
		return "give the node's HTTP address with --addr, not its route or Redis address"
	default:
		return ""
	}
}

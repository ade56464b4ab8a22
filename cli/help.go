package cli

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/plugins"
	"github.com/kvnode/kvnode/rest"
)

// exitCodes is the table of the exit codes, which all commands hold to; README.md has the same.
func exitCodes() []struct {
	code  int
	means string
} {
	return []struct {
		code  int
		means string
	}{
		{rest.ExitDone, "done"},
		{rest.ExitError, "failed: a file cannot be read or is no good, a test failed, a promise was broken, an address is in use, the cluster is another"},
		{rest.ExitUsage, "usage: the command line is wrong, or a name, key, pattern or number on it"},
		{rest.ExitNotFound, "not found: a table, key, plugin, handler, conflict or member is not there"},
		{rest.ExitConflict, "conflict: what is there stands against it, such as a live node of the same name"},
		{rest.ExitUnavailable, "unavailable: no node answers, or it cannot do it now; trying again may help"},
		{rest.ExitDenied, "denied: the login is missing or wrong, or the user lacks the right"},
		{ExitTrap, "trap: a node that was started with --on-trap exit ended after one; start it again"},
	}
}

// badModule is what to do about a module that no node takes.
const badModule = "a handler is a WebAssembly module that exports what docs/HANDLERS.md describes, and imports nothing else; the SDK sees to the exports"

// writeCaveat ends the next step after a failure that leaves the outcome of a write open.
const writeCaveat = "; a write may have been applied: read it back before you repeat it"

// isReadOnly reports whether the commands of this name, at any level, never write.
func isReadOnly(command string) bool {
	return slices.Contains([]string{"get", "match", "scan", "count", "watch", "explain", "ls", "info", "show", "logs", "status", "members", "health", "backup"}, command)
}

// hint is the function of this name, fitted to the command that runs.
func (sh *shell) hint(err error) string {
	if sh.readOnly {
		return strings.TrimSuffix(hintFor(err), writeCaveat)
	}
	return hintFor(err)
}

// hintFor says what to do about an error whose own text does not say it already.
func hintFor(err error) string {
	switch {
	case errors.Is(err, errUsage):
		return ""
	case errors.Is(err, kvnode.ErrExitOnTrap):
		return "start it again with the same --name, or let a supervisor do so"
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
	if isBareNoQuorum(err) {
		return "see who is down with 'kvnode cluster health'"
	}
	step := cmp.Or(connectionHint(err), hintForCode(rest.ProblemOf(err).Code))
	if at, ok := errors.AsType[*keyError](err); ok {
		return at.expandHint(cmp.Or(at.hint, step))
	}
	return step
}

// isBareNoQuorum recognises a no_quorum that names no next step itself, as those of release 6 do not.
func isBareNoQuorum(err error) bool {
	return rest.ProblemOf(err).Code == "no_quorum" &&
		(strings.HasSuffix(err.Error(), "nothing was written") || strings.Contains(err.Error(), "too few members are reachable"))
}

// hintForCode says what to do about an error of the table of package rest.
func hintForCode(code string) string {
	switch code {
	case "not_found":
		return "list the keys with 'kvnode match TABLE \"*\"'"
	case "table_exists":
		return "see the options with 'kvnode table info TABLE' and 'kvnode table create --help'"
	case "bad_pattern":
		return "see 'kvnode match --help'; a backslash quotes the next character"
	case "bad_module":
		return badModule
	case "not_open":
		return "see what the key has now with 'kvnode get TABLE KEY --siblings'"
	case "conflict":
		return "read the key again with 'kvnode get TABLE KEY --output json' and write with its context, or with --if-absent if it is gone"
	case "not_number":
		return "see the value with 'kvnode get TABLE KEY', and its number with --number; 'kvnode put TABLE KEY N' sets one"
	case "too_many_siblings":
		return "read the key and write it without --context: that replaces all of them"
	case "not_ready", "closed", "overloaded":
		return "try again, or ask another node with --addr; 'kvnode cluster members' lists them"
	case "not_acknowledged":
		return "it may have been applied: read it back before you repeat it; see who is connected with 'kvnode cluster members', or choose a lower level where the command has --ack"
	case "outcome_unknown":
		return "repeat it with its --idempotency-key, at any node; if it had none, read back what you wrote first"
	case "peer_failed":
		return "ask another node with --addr" + writeCaveat
	case "unreachable":
		return "start a node with 'kvnode start', or name a running one with --addr or KVNODE_ADDR"
	case "unauthenticated":
		return "log in with --user NAME, with --token-file FILE or KVNODE_TOKEN, or with --cert FILE --key FILE"
	case "forbidden":
		return "ask an admin for the right, or log in as another user with --user or --token-file"
	case "bad_answer":
		return "check the port in --addr and, behind a proxy, the path, as in http://HOST:PORT/PATH"
	case "deadline_exceeded":
		return "wait longer with --timeout, or ask another node with --addr" + writeCaveat
	default:
		return ""
	}
}

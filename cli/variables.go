package cli

import (
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/base/spelling"
)

// serviceVariable matches what Kubernetes sets for a service such as kvnode or kvnode-route.
var serviceVariable = regexp.MustCompile(`_(PORT|SERVICE_HOST)($|_)`)

// checkVariables refuses an environment variable that is probably meant for a flag of the command. With KVNODE_USRES, a node would
// start without users. Other unknown variables are ignored, since scripts have their own.
func checkVariables(app *cli.App, line *commandLine) error {
	unset := unsetVariables(line)
	for _, entry := range os.Environ() {
		name, value, _ := strings.Cut(entry, "=")
		if !strings.HasPrefix(name, "KVNODE_") || value == "" || serviceVariable.MatchString(name) {
			continue
		}
		at := slices.IndexFunc(unset, func(known string) bool { return isNearMiss(name, known) })
		if at >= 0 && !isVariableOf(&cli.Command{Flags: app.Flags, Subcommands: app.Commands}, name) {
			return shell.Usagef("the environment variable %s is unknown: did you mean %s? If not, unset it", name, unset[at])
		}
	}
	return nil
}

// unsetVariables returns the variables of the flags that are neither on the command line nor in the environment. A script
// may well run 'kvnode start --data "$KVNODE_DATA_DIR"'.
func unsetVariables(line *commandLine) (unset []string) {
	for _, level := range line.levels {
		typed := level.values()
		for _, flag := range level.flags {
			_, isTyped := typed[flag.Names()[0]]
			names := variablesOf(flag)
			if !isTyped && !slices.ContainsFunc(names, func(name string) bool { return os.Getenv(name) != "" }) {
				unset = append(unset, names...)
			}
		}
	}
	return unset
}

// isNearMiss reports whether a name has a typo, or differs only in an ending, as KVNODE_USERS_FILE, KVNODE_DATADIR and
// KVNODE_CLUSTER_SECRET do.
func isNearMiss(name, known string) bool {
	stem := func(s string) string {
		return strings.TrimSuffix(strings.TrimSuffix(strings.ReplaceAll(s, "_", ""), "FILE"), "DIR")
	}
	return stem(name) == stem(known) || spelling.IsOneTypoAway(name, known)
}

// isVariableOf reports whether a command or one of its subcommands reads a variable.
func isVariableOf(c *cli.Command, name string) bool {
	isSecret := name == "KVNODE_TOKEN" || name == "KVNODE_PASSWORD" // these have no flags
	return isSecret || slices.ContainsFunc(c.Flags, func(f cli.Flag) bool { return slices.Contains(variablesOf(f), name) }) ||
		slices.ContainsFunc(c.Subcommands, func(sub *cli.Command) bool { return isVariableOf(sub, name) })
}

func variablesOf(flag cli.Flag) []string {
	if f, ok := flag.(cli.DocGenerationFlag); ok {
		return f.GetEnvVars()
	}
	return nil
}

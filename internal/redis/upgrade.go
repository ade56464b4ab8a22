package redis

import (
	"regexp"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/internal/format/resp"
)

// scriptCall matches a redis.call or redis.pcall whose command is a literal.
var scriptCall = regexp.MustCompile(`call\s*\(\s*["'](\w+)["']`)

// LaterCommandIn returns the name of a command that nodes below feature level 13 lack, or "" if there is
// none. Such a node would fail that command, but apply the rest of its transaction or script. A command
// whose name a script computes is not found.
func LaterCommandIn(commands []byte) string {
	later := laterCommands()
	for args := [][]byte{}; len(commands) > 0; {
		args, commands = resp.Split(commands, args[:0])
		for _, name := range commandNames(args) {
			if slices.ContainsFunc(later, func(c Command) bool { return IsWord(name, c.Name) }) {
				return strings.ToUpper(string(name))
			}
		}
	}
	return ""
}

// commandNames returns the name of a command, or those that a script calls.
func commandNames(args [][]byte) (names [][]byte) {
	if len(args) < 2 || !IsWord(args[0], "eval") {
		return args[:min(len(args), 1)]
	}
	for _, match := range scriptCall.FindAllSubmatch(args[1], -1) {
		names = append(names, match[1])
	}
	return names
}

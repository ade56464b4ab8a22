package shell

import (
	"bufio"
	"fmt"
	"strings"

	"github.com/urfave/cli/v2"
)

// YesFlag returns the flag that answers a command's question.
func YesFlag() cli.Flag { return &cli.BoolFlag{Name: "yes", Usage: "do not ask for confirmation"} }

// CanAsk reports whether a person can answer a question.
func (sh *Shell) CanAsk() bool { return IsTerminal(sh.Stdin) && IsTerminal(sh.Stderr) }

// Agrees asks a question at the terminal, and reports whether the answer is yes.
func (sh *Shell) Agrees(c *cli.Context, question string) bool {
	_, _ = fmt.Fprintf(sh.Stderr, "%s? [y/N] ", question)
	answer, _ := bufio.NewReader(Interruptible(c.Context, sh.Stdin)).ReadString('\n') // a read error means no
	answer = strings.ToLower(strings.TrimSpace(answer))
	return answer == "y" || answer == "yes"
}

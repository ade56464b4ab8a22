package cli_test

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// runPage does what a page of the manual shows, from top to bottom, in one bash and an empty
// folder. It returns what the nodes have logged. The blocks of the page mean:
//
//	sh       commands, one a line or continued with a backslash
//	console  commands behind "$ ", each followed by lines that it must print; "…" is any text
//	yaml     a file, if its first line is "# NAME"
//
// A command must end with 0, or with N if its comment says "exit code N". One that ends in "&"
// starts a node, and the next waits until that listens; after "kill -HUP" the next waits until each
// node has answered. Free ports take the place of 7070 to 7079, 6220 to 6229 and 6380 to 6389.
func runPage(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("..", "docs", name))
	require.NoError(t, err)
	return runBlocks(t, string(text))
}

// pagePrelude stands before the commands of a page.
const pagePrelude = `set -o pipefail
: >"$PAGE/log"
ended() { [ "$1" = "$2" ] || { echo "exit code $1, want $2:"; cat "$PAGE/$3"; exit 1; }; }
logged() { until [ "$(grep -cE "$1" "$PAGE/log")" -ge "$2" ]; do kill -0 "$3" || exit 1; sleep 0.05; done; }
`

// runBlocks is runPage for a text.
func runBlocks(t *testing.T, text string) string {
	t.Helper()
	p := page{printed: map[int][]string{}}
	addr, text, _ := strings.Cut(withFreePorts(t, "127.0.0.1:7070\n"+text), "\n")
	for _, block := range regexp.MustCompile("(?ms)^```(\\w*)\n(.*?)^```$").FindAllStringSubmatch(text, -1) {
		p.addBlock(t, block[1], block[2])
	}
	require.NotEmpty(t, p.commands)

	// Building and loading a plugin in Go takes over a minute on a busy machine, even with a warm cache.
	ctx, cancel := context.WithTimeout(t.Context(), 5*scriptTimeout)
	defer cancel()
	results := t.TempDir()
	bash := exec.CommandContext(ctx, "bash", "-c", pagePrelude+p.script)
	bash.Dir, bash.SysProcAttr = t.TempDir(), &syscall.SysProcAttr{Setpgid: true}
	bash.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + bash.Dir, "PAGE=" + results, "KVNODE_ADDR=" + addr, "GORACE=atexit_sleep_ms=0"}
	said, failure := bash.CombinedOutput()
	require.NotNil(t, bash.Process, failure)
	_ = syscall.Kill(-bash.Process.Pid, syscall.SIGKILL) // the nodes that the page has left running, if any
	log, err := os.ReadFile(filepath.Join(results, "log"))
	require.NoError(t, err)
	require.NoError(t, failure, "%s\nthe nodes said:\n%s", said, log)
	require.NotContains(t, string(log), "DATA RACE") // a node that is killed has no exit code to report it
	for i, lines := range p.printed {
		out, err := os.ReadFile(filepath.Join(results, strconv.Itoa(i)))
		require.NoError(t, err)
		for _, line := range lines {
			pattern := strings.Join(strings.Fields(regexp.QuoteMeta(line)), " +")
			require.Regexp(t, `(?m)^ *`+strings.ReplaceAll(pattern, "…", ".*")+`\s*$`, string(out), p.commands[i])
		}
	}
	return string(log)
}

// page is a page on its way to be a script.
type page struct {
	script          string
	commands        []string
	printed         map[int][]string // by the number of the command
	starts, reloads int
}

func (p *page) addBlock(t *testing.T, kind, text string) {
	t.Helper()
	if name := regexp.MustCompile(`^# ([\w.-]+)\n`).FindStringSubmatch(text); kind == "yaml" && name != nil {
		p.script += fmt.Sprintf("cat >%s <<'END'\n%sEND\n", name[1], text)
	}
	for line := range strings.Lines(strings.ReplaceAll(text, "\\\n", "")) {
		command, typed := strings.CutPrefix(strings.TrimSpace(line), "$ ")
		switch {
		case command == "" || kind == "sh" && command[0] == '#':
		case kind == "sh" || kind == "console" && typed:
			p.addCommand(t, command)
		case kind == "console":
			p.printed[len(p.commands)-1] = append(p.printed[len(p.commands)-1], line)
		}
	}
}

func (p *page) addCommand(t *testing.T, line string) {
	t.Helper()
	command, comment, _ := strings.Cut(line, "  # ")
	command, code, number := strings.TrimSpace(command), "0", len(p.commands)
	if said := regexp.MustCompile(`exit code (\d+)`).FindStringSubmatch(comment); said != nil {
		code = said[1]
	}
	p.commands = append(p.commands, command)
	p.script += "echo '$ " + strings.ReplaceAll(command, "'", `'\''`) + "'\n"
	if strings.HasPrefix(command, "redis-server ") {
		p.script += strings.TrimSuffix(command, "&") + " >>\"$PAGE/log\" 2>&1 &\n"
		return
	}
	if node, ok := strings.CutSuffix(command, "&"); ok {
		require.Regexp(t, `--config|--follow.*--http|--http.*--route|--route.*--http`, node, "the default ports may be somebody else's")
		if strings.Contains(node, "--join") && strings.Contains(node, "--storage memory") {
			node += " --ready-wait 1m" // or on a busy machine it would serve alone, and be healthy
		}
		p.starts++
		p.script += fmt.Sprintf("%s >>\"$PAGE/log\" 2>&1 &\nlogged ': HTTP on ' %d $!\n", node, p.starts)
		return
	}
	p.script += fmt.Sprintf("{ %s\n} >\"$PAGE/%d\" 2>&1\nended $? %s %[2]d\n", command, number, code)
	if nodes, ok := strings.CutPrefix(command, "kill -HUP "); ok {
		p.reloads += len(strings.Fields(nodes))
		p.script += fmt.Sprintf("logged 'configuration (not |partly )?reloaded' %d $$\n", p.reloads)
	}
}

// withFreePorts replaces the ports that pages use.
func withFreePorts(t *testing.T, text string) string {
	t.Helper()
	ports := map[string]string{}
	return regexp.MustCompile(`(:|-p |--port )(707|622|638)\d\b`).ReplaceAllStringFunc(text, func(match string) string {
		before, port := match[:len(match)-4], match[len(match)-4:]
		if ports[port] == "" {
			ports[port] = strconv.Itoa(reservePort(t))
		}
		return before + ports[port]
	})
}

// reservePort returns a port that stays free until the test ends. Linux gives a port that is bound
// to nobody who asks for port 0, and lets a node that names it listen there.
func reservePort(t *testing.T) int {
	t.Helper()
	socket, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, syscall.Close(socket)) })
	require.NoError(t, syscall.SetsockoptInt(socket, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1))
	require.NoError(t, syscall.Bind(socket, &syscall.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}))
	bound, err := syscall.Getsockname(socket)
	require.NoError(t, err)
	addr, ok := bound.(*syscall.SockaddrInet4)
	require.True(t, ok)
	return addr.Port
}

package cli_test

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
)

// console is a terminal at which a test types and reads.
type console struct {
	t      *testing.T
	keys   io.Writer
	screen *bufio.Reader
}

// atConsole runs a shell command on its own terminal, with dir as its home and the given node address.
func atConsole(t *testing.T, dir, addr, line string) *console {
	t.Helper()
	fd, err := unix.Open("/dev/ptmx", unix.O_RDWR|unix.O_NOCTTY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	require.NoError(t, err)
	require.NoError(t, unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0))
	require.NoError(t, unix.IoctlSetWinsize(fd, unix.TIOCSWINSZ, &unix.Winsize{Row: 50, Col: 200}))
	number, err := unix.IoctlGetUint32(fd, unix.TIOCGPTN)
	require.NoError(t, err)
	near := os.NewFile(uintptr(fd), "terminal")
	require.NoError(t, near.SetDeadline(time.Now().Add(scriptTimeout)))
	far, err := os.OpenFile(fmt.Sprintf("/dev/pts/%d", number), os.O_RDWR|unix.O_NOCTTY, 0)
	require.NoError(t, err)
	cmd := exec.CommandContext(t.Context(), "sh", "-c", "exec "+line)
	cmd.Dir, cmd.Env = dir, []string{"PATH=" + os.Getenv("PATH"), "HOME=" + dir, "TERM=dumb", "KVNODE_ADDR=" + addr, "GORACE=atexit_sleep_ms=0"}
	cmd.Stdin, cmd.Stdout, cmd.Stderr = far, far, far
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	require.NoError(t, cmd.Start())
	t.Cleanup(func() { _, _, _ = cmd.Wait(), far.Close(), near.Close() })
	return &console{t: t, keys: near, screen: bufio.NewReader(near)}
}

func (c *console) press(keys string) {
	c.t.Helper()
	_, err := io.WriteString(c.keys, keys)
	require.NoError(c.t, err)
}

// until returns what the screen shows before a text.
func (c *console) until(text string) string {
	c.t.Helper()
	var shown strings.Builder
	for !strings.HasSuffix(shown.String(), text) {
		b, err := c.screen.ReadByte()
		require.NoError(c.t, err, "%q does not come behind %q", text, shown.String())
		shown.WriteByte(b)
	}
	return strings.TrimSuffix(shown.String(), text)
}

func TestTheTabKeyCompletesInRealShells(t *testing.T) {
	testsize.SkipUnderRace(t)
	t.Parallel()
	for name, shell := range map[string]struct{ file, setup string }{
		"bash": {".bashrc", `PS1='ready>'; eval "$(kvnode completion bash)"`},
		"zsh":  {".zshrc", `PS1='ready>'; bindkey -e; autoload compinit; compinit -uD; source <(kvnode completion zsh)`},
		"fish": {".config/fish/config.fish", `function fish_prompt; echo 'ready>'; end; set fish_autosuggestion_enabled 0; kvnode completion fish | source`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if _, err := exec.LookPath(name); err != nil {
				t.Skip(err)
			}
			dir, addr := t.TempDir(), startExampleNode(t)
			for _, folder := range []string{".config/fish", ".local/share/fish/generated_completions"} { // otherwise fish parses all man pages
				require.NoError(t, os.MkdirAll(filepath.Join(dir, folder), 0o700))
			}
			require.NoError(t, os.WriteFile(filepath.Join(dir, shell.file), []byte(shell.setup), 0o600))
			require.NoError(t, os.WriteFile(filepath.Join(dir, "my carts.json"), []byte("token"), 0o600))
			c := atConsole(t, dir, "no://node", name)
			for typed, want := range map[string]string{
				"tab\tcr\tt --ty\tor\t":   "table|create|t|--type|ordered_set",
				"put t 'a b' v --ack=q\t": "put|t|a b|v|--ack=quorum",
				"restore my\t":            "restore|my carts.json",
				"put t --from=my\t":       "put|t|--from=my carts.json",
				"--timeout 0 --token-file ~/my\t--addr '" + addr + "' get se\t": "--timeout|0|--token-file|" + dir + "/my carts.json|--addr|" + addr + "|get|sessions",
			} {
				c.until("ready>")
				c.press("kvnode " + typed + " end\x01printf '%s|' \r")
				c.until("kvnode|")
				require.Equal(t, want, c.until("|end|"))
			}
		})
	}
}

func TestAPasswordIsAskedForAtTheTerminalAndNotShown(t *testing.T) {
	t.Parallel()
	c := atConsole(t, t.TempDir(), tellingLogin(t), "kvnode table ls --user app </dev/null")
	c.until("Password for app: ")
	c.press("open sésame\r")
	require.Empty(t, strings.TrimSpace(c.until("TABLE")))
	c.until("<app:open sésame>")
}

func TestLongOperationsShowProgressOnATerminal(t *testing.T) {
	t.Parallel()
	slow := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		switch {
		case r.URL.Path == "/v1/tables":
			return
		case r.Method == http.MethodGet && r.URL.Path != "/v1/backup":
			_, _ = io.WriteString(w, strings.Repeat(`{"key":"k","value":"v"}`+"\n", 2))
			_ = http.NewResponseController(w).Flush()
		}
		<-r.Context().Done()
	}))
	t.Cleanup(slow.Close)
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "in"), []byte(`{"key":"k","value":"`+strings.Repeat("v", 100<<10)+`"}`), 0o600))
	for c, want := range map[*console][]string{
		atConsole(t, dir, slow.URL, "kvnode put t --from in"):            {"importing: 0.1 MiB", "99%"},
		atConsole(t, dir, slow.URL, "kvnode restore in"):                 {"restoring: 0.1 MiB", "99%"},
		atConsole(t, dir, slow.URL, "kvnode backup all.kvnode"):          {"backing up: 0 keys"},
		atConsole(t, dir, slow.URL, "kvnode match t --output json >out"): {"exporting: 2 keys"},
	} {
		for _, text := range want {
			c.until(text)
		}
	}
}

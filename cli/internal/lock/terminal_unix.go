//go:build unix

package lock

import (
	"os"
	"os/exec"
	"os/signal"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/kvnode/kvnode/cli/internal/shell"
)

// terminal is the controlling terminal, if there is one. Only its foreground process group may read
// from it, so kvnode passes that role to the job, as a shell does.
type terminal struct{ file *os.File }

func openTerminal() terminal {
	file, _ := os.Open("/dev/tty") // an error means that there is none
	return terminal{file}
}

// offer makes a command start in the foreground if both its input and its output are the terminal.
// Otherwise the terminal stays with the rest of the pipeline until the command tries to use it.
func (t terminal) offer(cmd *exec.Cmd) {
	if shell.IsTerminal(cmd.Stdin) && shell.IsTerminal(cmd.Stdout) && t.isForeground(ownGroup()) {
		cmd.SysProcAttr.Foreground, cmd.SysProcAttr.Ctty = true, int(t.file.Fd())
	}
}

// allowBackgroundUse keeps kvnode from being suspended when it takes the terminal back. The command
// must have started, or it would inherit the setting.
func (t terminal) allowBackgroundUse() {
	if t.file != nil {
		signal.Ignore(syscall.SIGTTOU)
	}
}

// handTo puts a process group in the foreground, and reports whether it did. It does so only if
// kvnode itself is in the foreground.
func (t terminal) handTo(group int) bool { return t.isForeground(ownGroup()) && t.setForeground(group) }

// takeBack returns the foreground from a group to kvnode, and closes the terminal.
func (t terminal) takeBack(group int) {
	if t.file == nil {
		return
	}
	// A command that failed to start may have left the foreground to a group that no longer exists.
	// Take it back in that case too.
	if current := t.foreground(); current == group || current > 0 && syscall.Kill(-current, 0) == syscall.ESRCH {
		t.allowBackgroundUse()
		t.setForeground(ownGroup())
	}
	_ = t.file.Close() // nothing was written
}

func (t terminal) isForeground(group int) bool { return t.file != nil && t.foreground() == group }

// foreground returns the foreground process group, or -1 if the terminal is gone.
func (t terminal) foreground() int {
	group, err := unix.IoctlGetInt(int(t.file.Fd()), unix.TIOCGPGRP)
	if err != nil {
		return -1
	}
	return group
}

func (t terminal) setForeground(group int) bool {
	return unix.IoctlSetPointerInt(int(t.file.Fd()), unix.TIOCSPGRP, group) == nil
}

func ownGroup() int {
	group, _ := unix.Getpgid(0) // cannot fail for the calling process
	return group
}

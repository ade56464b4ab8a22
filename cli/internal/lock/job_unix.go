//go:build unix

package lock

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"syscall"
	"time"
)

// guardScript reads the ID of a process group, and kills that group when its input is closed. The
// kernel closes it when kvnode dies, even by SIGKILL.
const guardScript = `read group || exit; read rest; kill -s KILL -- "-$group"`

// job is a command and its descendants, as long as they stay in its process group.
type job struct {
	cmd      *exec.Cmd
	group    int
	terminal terminal
	// guard runs guardScript. It is nil on a system without a shell.
	guard *exec.Cmd
}

// caughtSignals returns the signals that kvnode intercepts. Uncaught, they would affect kvnode
// alone, for example by ending or suspending it while the job runs on.
func caughtSignals() []os.Signal {
	return []os.Signal{
		syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT, syscall.SIGUSR1, syscall.SIGUSR2, syscall.SIGWINCH,
		syscall.SIGTSTP, syscall.SIGTTIN,
	}
}

func startJob(cmd *exec.Cmd) (*job, error) {
	j := &job{cmd: cmd, terminal: openTerminal()}
	toGuard, err := j.startGuard()
	if err == nil {
		cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
		dieWithParent(cmd.SysProcAttr)
		j.terminal.offer(cmd)
		err = cmd.Start()
	}
	if err != nil {
		j.close()
		return nil, err
	}
	j.group = cmd.Process.Pid
	_, _ = fmt.Fprintln(toGuard, j.group) // fails only if somebody has killed the guard
	j.terminal.allowBackgroundUse()
	return j, nil
}

// startGuard starts the process that runs guardScript, and returns its input. The guard gets a
// session of its own, so signals for kvnode's process group do not reach it.
func (j *job) startGuard() (io.Writer, error) {
	guard := exec.CommandContext(context.Background(), "/bin/sh", "-c", guardScript)
	guard.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	input, err := guard.StdinPipe()
	if err == nil {
		err = guard.Start()
	}
	switch {
	case errors.Is(err, os.ErrNotExist):
		return io.Discard, nil
	case err != nil:
		return nil, fmt.Errorf("start the process that guards the command: %w", err)
	}
	j.guard = guard
	return input, nil
}

// wait returns the command's exit code. Unlike exec.Cmd.Wait, it also notices when the command is
// suspended.
func (j *job) wait() int {
	for {
		var status syscall.WaitStatus
		_, err := syscall.Wait4(j.group, &status, syscall.WUNTRACED, nil)
		switch {
		case errors.Is(err, syscall.EINTR):
		case err != nil:
			return exitCannotRun
		case status.Stopped():
			j.resume(status.StopSignal())
		case status.Signaled():
			return 128 + int(status.Signal())
		case status.Exited():
			return status.ExitStatus()
		}
	}
}

// resume continues a job that the terminal has suspended. Ctrl-Z is undone, because the shell would
// keep waiting for kvnode. A job that wants the terminal gets it if kvnode is in the foreground, and
// otherwise asks again after a pause.
func (j *job) resume(cause syscall.Signal) {
	if cause == syscall.SIGSTOP {
		return
	}
	if cause != syscall.SIGTSTP && !j.terminal.handTo(j.group) {
		<-time.After(10 * pollInterval)
	}
	_ = syscall.Kill(-j.group, syscall.SIGCONT) // the job may be gone
}

// signal sends a signal to all processes of the job, unless it would suspend them.
func (j *job) signal(s os.Signal) {
	if number, ok := s.(syscall.Signal); ok && s != syscall.SIGTSTP && s != syscall.SIGTTIN {
		_ = syscall.Kill(-j.group, number) // the job may be gone
	}
}

func (j *job) isRunning() bool { return syscall.Kill(-j.group, 0) == nil }

// close frees the job's resources after it has stopped.
func (j *job) close() {
	if j.guard != nil {
		_, _ = j.guard.Process.Kill(), j.guard.Wait() // reports the kill as an error
	}
	j.terminal.takeBack(j.group)
	_ = j.cmd.Wait() // only finishes copying the streams: wait has already collected the exit code
}

package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"

	"github.com/prometheus/procfs"
)

const thisProgram = "/proc/self/exe"

// command returns a command that dies with this process. It does not inherit settings of kvnode or
// etcd, which could lead it into a real cluster or data directory.
func command(ctx context.Context, program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Setpgid: true}
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool {
		return strings.HasPrefix(v, "KVNODE_") || strings.HasPrefix(v, "ETCD_")
	})
	return cmd
}

// process is a server. Its log has a line for each garbage collection if it is written in Go.
type process struct {
	cmd  *exec.Cmd
	log  string
	done chan struct{}
}

func startProcess(cmd *exec.Cmd, log string) (*process, error) {
	file, err := os.Create(log)
	if err != nil {
		return nil, err
	}
	defer func() { _ = file.Close() }() // the server has its own descriptor
	p := &process{cmd: cmd, log: log, done: make(chan struct{})}
	p.cmd.Stdout, p.cmd.Stderr = file, file
	p.cmd.Env = append(p.cmd.Env, "GODEBUG=gctrace=1,"+os.Getenv("GODEBUG"))
	if err := p.cmd.Start(); err != nil {
		return nil, fmt.Errorf("%w: install the server, or name its binary with a flag (see -help)", err)
	}
	go func() {
		_ = p.cmd.Wait() // ended tells the state
		close(p.done)
	}()
	return p, nil
}

// ended returns an error with the end of the log once the process is over.
func (p *process) ended() error {
	select {
	case <-p.done:
		said, _ := os.ReadFile(p.log) // without a log there is still the state
		return fmt.Errorf("%s ended (%s): %s", p.cmd.Path, p.cmd.ProcessState, said[max(0, len(said)-500):])
	default:
		return nil
	}
}

// resident is the size of the resident set in bytes.
func (p *process) resident() (float64, error) {
	proc, err := procfs.NewProc(p.cmd.Process.Pid)
	if err != nil {
		return 0, err
	}
	status, err := proc.NewStatus()
	return float64(status.VmRSS), err
}

func (p *process) kill() {
	_ = p.cmd.Process.Kill() // it may have ended
	<-p.done
}

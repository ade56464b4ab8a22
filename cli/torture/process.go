package torture

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	// startTimeout bounds the start of a process, and leaveTimeout its graceful stop.
	startTimeout = 60 * time.Second
	leaveTimeout = 60 * time.Second
)

// process is one running node or replica.
type process struct {
	cmd *exec.Cmd
	// http is its HTTP address, and listens is its route address.
	http, listens string
	// done is closed when the process has exited, after err is set.
	done chan struct{}
	err  error
	// wanted means that its exit was requested.
	wanted atomic.Bool
}

// startProcess starts a node and waits until it announces its addresses. The process is killed when
// ctx is done. Its standard error goes to log, line by line.
func startProcess(ctx context.Context, program string, args []string, log func(line string)) (*process, error) {
	lines := newLineWriter(log)
	p := &process{cmd: exec.CommandContext(ctx, program), done: make(chan struct{})}
	p.cmd.Args = append([]string{"kvnode", "start"}, args...)
	p.cmd.Env = environment()
	p.cmd.Stdout, p.cmd.Stderr = io.Discard, lines
	p.cmd.SysProcAttr = childAttributes()
	p.cmd.WaitDelay = time.Second
	if err := p.cmd.Start(); err != nil {
		return nil, fmt.Errorf("start %s: %w", program, err)
	}
	go func() {
		p.err = p.cmd.Wait()
		close(p.done)
	}()
	timer := time.NewTimer(startTimeout)
	defer timer.Stop()
	select {
	case at := <-lines.listens:
		p.http, p.listens = at[0], at[1]
		return p, nil
	case <-p.done:
		return nil, errors.Join(fmt.Errorf("%w: the node exited before it was listening", ErrCluster), p.err)
	case <-timer.C:
	case <-ctx.Done():
	}
	p.kill()
	return nil, fmt.Errorf("%w: the node did not announce its addresses", ErrCluster)
}

// environment returns this process's environment without the variables that configure a node.
func environment() []string {
	var out []string
	for _, entry := range os.Environ() {
		if !strings.HasPrefix(entry, "KVNODE_") {
			out = append(out, entry)
		}
	}
	return out
}

// kill kills the process and waits for it to exit.
func (p *process) kill() {
	p.wanted.Store(true)
	_ = p.cmd.Process.Kill() // it may have exited already
	<-p.done
}

// leave asks the process to stop gracefully, and reports whether it did so in time.
func (p *process) leave() bool {
	p.wanted.Store(true)
	_ = p.cmd.Process.Signal(syscall.SIGTERM)
	timer := time.NewTimer(leaveTimeout)
	defer timer.Stop()
	select {
	case <-p.done:
		return true
	case <-timer.C:
		p.kill()
		return false
	}
}

// signal sends s to the process.
func (p *process) signal(s syscall.Signal) { _ = p.cmd.Process.Signal(s) }

// lineWriter passes complete lines to log, and extracts the node's addresses from its startup line.
type lineWriter struct {
	log          func(line string)
	announcement *regexp.Regexp
	listens      chan [2]string
	rest         string
}

func newLineWriter(log func(line string)) *lineWriter {
	return &lineWriter{
		log: log, listens: make(chan [2]string, 1),
		announcement: regexp.MustCompile(`^(?:node \S+ of cluster|replica) \S+: HTTP on (\S+), (?:routes on ([^,\s]+)|following)`),
	}
}

// Write implements io.Writer.
func (w *lineWriter) Write(b []byte) (int, error) {
	w.rest += string(b)
	for {
		line, rest, whole := strings.Cut(w.rest, "\n")
		if !whole {
			return len(b), nil
		}
		w.rest = rest
		if at := w.announcement.FindStringSubmatch(line); at != nil {
			w.listens <- [2]string(at[1:])
		}
		w.log(line)
	}
}

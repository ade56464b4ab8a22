package editcheck

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"slices"
	"syscall"
	"time"
)

// maxAnswerBytes leaves room for an entry with many siblings.
const maxAnswerBytes = 8 << 20

// exitTimeout is the time between SIGTERM and SIGKILL, in which a program can stop a browser that it has started.
const exitTimeout = 5 * time.Second

// Program is an Editor in another process, and so in any language. It reads one [Edit] as JSON from
// each line of its standard input, and prints one [Answer] for it on a line. Before that it prints the
// name of its language. It exits at the end of its input.
type Program struct {
	cmd      *exec.Cmd
	edits    io.WriteCloser
	answers  *bufio.Scanner
	stop     context.CancelFunc
	language string
}

var _ Editor = (*Program)(nil)

// StartProgram runs a shell command as an editor, until it is closed or ctx is done. Its standard
// error goes to log.
func StartProgram(ctx context.Context, command string, log io.Writer) (*Program, error) {
	ctx, stop := context.WithCancel(ctx)
	p := &Program{cmd: exec.CommandContext(ctx, "sh", "-c", "exec "+command), stop: stop}
	p.cmd.Stderr, p.cmd.WaitDelay = log, exitTimeout
	p.cmd.Cancel = func() error { return p.cmd.Process.Signal(syscall.SIGTERM) }
	edits, inErr := p.cmd.StdinPipe()
	answers, outErr := p.cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr, p.cmd.Start()); err != nil {
		stop()
		return nil, fmt.Errorf("start editor %q: %w", command, err)
	}
	p.edits, p.answers = edits, bufio.NewScanner(answers)
	p.answers.Buffer(nil, maxAnswerBytes)
	if !p.answers.Scan() {
		p.Close()
		return nil, fmt.Errorf("editor %q exited before it named its language", command)
	}
	p.language = p.answers.Text()
	return p, nil
}

// Language implements Editor.
func (p *Program) Language() string { return p.language }

// Edit implements Editor. If ctx is done first, it stops the program.
func (p *Program) Edit(ctx context.Context, e Edit) (Answer, error) {
	defer context.AfterFunc(ctx, p.stop)()
	if err := json.NewEncoder(p.edits).Encode(e); err != nil {
		return Answer{}, fmt.Errorf("send an edit: %w", err)
	}
	if !p.answers.Scan() {
		return Answer{}, errors.Join(errors.New("it has exited without an answer"), ctx.Err(), p.answers.Err())
	}
	var a Answer
	if json.Unmarshal(p.answers.Bytes(), &a) != nil || !slices.Contains([]Outcome{Acknowledged, Unknown, Refused, Skipped}, a.Outcome) {
		return Answer{}, fmt.Errorf("%.200q is not an answer", p.answers.Text())
	}
	return a, nil
}

// Close implements Editor.
func (p *Program) Close() {
	p.stop()
	_ = p.cmd.Wait() // it was stopped by a signal
}

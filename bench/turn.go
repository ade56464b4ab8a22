package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"
)

// turn is what a child process is to measure: trials that share a cluster.
type turn struct {
	Options options
	Trials  []trialID
	// Dir is for the files of this turn alone.
	Dir string
}

// grace is the time that a turn has to tell of its timeout before it is killed.
const grace = 5 * time.Second

// playApart has a child process take the turn. Its servers end with it.
func playApart(ctx context.Context, t turn, yield func(sample)) (err error) {
	if t.Dir, err = os.MkdirTemp(t.Options.Dir, "turn-"); err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(t.Dir) }() // the run removes what is left
	order, err := json.Marshal(t)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	timeout := t.Options.Timeout + grace
	watchdog := time.AfterFunc(timeout, func() { cancel(fmt.Errorf("no result within %s", timeout)) })
	defer watchdog.Stop()
	cmd := command(ctx, thisProgram, roleTurn, string(order))
	cmd.Stderr, cmd.Env = os.Stderr, append(cmd.Env, "TMPDIR="+t.Dir)
	out, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	for lines := json.NewDecoder(out); ; {
		var got sample
		if err := lines.Decode(&got); errors.Is(err, io.EOF) {
			return errors.Join(cmd.Wait(), context.Cause(ctx))
		} else if err != nil {
			return errors.Join(err, cmd.Wait())
		}
		watchdog.Reset(timeout)
		yield(got)
	}
}

// takeTurn is the child: it writes a line of JSON for each trial, up to the first that fails.
// Clients and nodes in this process are not closed; they end with it.
func takeTurn(ctx context.Context, order string, out io.Writer) error {
	var t turn
	if err := json.Unmarshal([]byte(order), &t); err != nil {
		return fmt.Errorf("read the turn: %w", err)
	}
	s := &site{options: t.Options, dir: t.Dir}
	defer s.close()
	for _, tr := range allTrials(t.Options) {
		if !slices.Contains(t.Trials, tr.trialID) {
			continue
		}
		got := s.try(ctx, tr)
		if err := json.NewEncoder(out).Encode(got); err != nil || got.Error != "" {
			return err
		}
	}
	return nil
}

package abitest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/kvnode/kvnode/internal/features/functions"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/plugins"
)

// caller is the part of plugins.Module that the checks of functions use.
type caller interface {
	Exports(kind functions.Kind) error
	Call(ctx context.Context, kind functions.Kind, in functions.Input) (functions.Output, error)
}

// ending is how a call ended.
type ending string

const (
	replied ending = ""
	refused ending = "a refusal"
	trapped ending = "a trap"
	// failed is only expected. It accepts a refusal or a trap.
	failed ending = "a refusal or a trap"
)

// answer is the result of a function.
type answer struct {
	end ending
	// text is the reply, or the reason of a refusal or a trap.
	text []byte
	// writes has an element for each key. In an expected answer, nil means that all keys are kept.
	writes []functions.Write
}

// String formats the answer without its writes, truncated.
func (a answer) String() string {
	if a.end == replied {
		return fmt.Sprintf("the reply %.*q", maxText, a.text)
	}
	if len(a.text) == 0 {
		return string(a.end)
	}
	return fmt.Sprintf("%s %.*q", a.end, maxText, a.text)
}

// checkFunctions makes the checks of command and query. A probe that has neither gets one check,
// which is unsupported. The error is the host's or ctx's, never the probe's.
func checkFunctions(ctx context.Context, probe caller, log *logLines) ([]Check, error) {
	if probe.Exports(functions.Command) != nil && probe.Exports(functions.Query) != nil {
		return []Check{{Name: "functions", Unsupported: true}}, nil //nolint:nilerr // a probe need not have functions
	}
	var checks []Check
	for _, kind := range []functions.Kind{functions.Command, functions.Query} {
		if err := probe.Exports(kind); err != nil {
			checks = append(checks, Check{Name: string(kind), Failure: err.Error()})
			continue
		}
		for _, c := range functionCases(kind) {
			check, err := c.check(ctx, probe, kind, log)
			if err != nil {
				return checks, fmt.Errorf("%s: %w", check.Name, err)
			}
			checks = append(checks, check)
		}
	}
	return checks, nil
}

// check makes the call of one case. Unlike a conflict it is not repeated, because only one node
// runs a function.
func (c *functionCase) check(ctx context.Context, probe caller, kind functions.Kind, log *logLines) (Check, error) {
	check := Check{Name: string(kind) + " " + c.name}
	log.take()
	got, err := answerOf(probe.Call(ctx, kind, c.in))
	if err != nil {
		return check, err
	}
	switch said := log.take(); {
	case c.logs != "" && got.end == refused && string(got.text) == unsupported:
		check.Unsupported = true
	case !strings.Contains(said, c.logs):
		check.Failure = fmt.Sprintf("the log got %q, want %q", said, c.logs)
	default:
		check.Failure = compareAnswers(got, c.want)
	}
	return check, nil
}

// answerOf converts the results of a call. It returns the error if the function could not be run.
func answerOf(out functions.Output, err error) (answer, error) {
	if trap, ok := errors.AsType[*plugins.Trap](err); ok {
		return answer{end: trapped, text: []byte(trap.Reason)}, nil
	}
	if refusal, ok := errors.AsType[*kv.FunctionError](err); ok {
		return answer{end: refused, text: []byte(refusal.Reason)}, nil
	}
	return answer{text: out.Reply, writes: out.Writes}, err
}

// compareAnswers says what is wrong with an answer, or returns "".
func compareAnswers(got, want answer) string {
	switch {
	case want.end == failed && got.end != replied, want.end == trapped && got.end == trapped:
		return ""
	case got.end != want.end:
		return fmt.Sprintf("it answered with %s, want %s", got, want)
	}
	for i, w := range got.writes {
		var expected functions.Write
		if want.writes != nil {
			expected = want.writes[i]
		}
		if w.Action != expected.Action || w.TTL != expected.TTL || !bytes.Equal(w.Value, expected.Value) {
			return fmt.Sprintf("the key at index %d got %s, want %s", i, describeWrite(w), describeWrite(expected))
		}
	}
	switch {
	case bytes.Equal(got.text, want.text):
		return ""
	case len(got.text)+len(want.text) < maxText:
		return fmt.Sprintf("it answered with %s, want %s", got, want)
	}
	return firstDifference(got.text, want.text)
}

func describeWrite(w functions.Write) string {
	return fmt.Sprintf("action %d with ttl_ms %d and %d bytes %.40q", w.Action, w.TTL.Milliseconds(), len(w.Value), w.Value)
}

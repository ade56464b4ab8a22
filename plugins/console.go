package plugins

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/kvnode/kvnode/plugins/abi"
)

// defaultLines is the default of Config.LinesPerSecond.
const defaultLines = 20

// Line is a line that a plugin has printed.
type Line struct {
	// SHA256 is the module's, in hex.
	SHA256 string
	Level  slog.Level
	Text   string
}

// throttle rate-limits the log lines of one module. It is safe for concurrent use.
type throttle struct {
	logger *slog.Logger
	listen func(level slog.Level, text string)
	now    func() time.Time
	limit  int // lines per second; negative is unlimited

	mu      sync.Mutex
	second  time.Time // when the current second began
	lines   int       // in this second
	dropped int       // not yet reported
}

// muted returns a throttle that discards everything.
func muted() *throttle {
	return &throttle{logger: slog.New(slog.DiscardHandler), listen: func(slog.Level, string) {}, now: time.Now}
}

// logLine logs one line of a plugin, or only counts it if it is over the rate. A dropped line is
// not converted to a string, so a flood of them causes no allocations.
func (t *throttle) logLine(level slog.Level, line []byte) {
	pass, dropped := t.admit()
	if dropped > 0 {
		t.logger.Warn("plugin log lines dropped", "lines", dropped)
		t.listen(slog.LevelWarn, fmt.Sprintf("%d lines dropped", dropped))
	}
	if !pass {
		return
	}
	if text := printable(line); text != "" {
		t.listen(level, text)
		t.logger.Log(context.Background(), level, "plugin says", "text", text)
	}
}

// admit counts one line. It returns whether to log it, and the number of dropped lines to report
// now.
func (t *throttle) admit() (pass bool, dropped int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if now := t.now(); now.Sub(t.second) >= time.Second {
		t.second, t.lines = now, 0
		dropped, t.dropped = t.dropped, 0
	}
	t.lines++
	if t.limit >= 0 && t.lines > t.limit {
		t.dropped++
		return false, dropped
	}
	return true, dropped
}

// console collects the output of one instance. It logs complete lines, and keeps one error line per
// call to include in the reason of a trap. Error lines are those on standard error or at level
// error. The one kept is the guest runtime's panic message if there is one, and otherwise the last.
type console struct {
	out *throttle
	// lines holds the unfinished line of standard output and of standard error, at most maxLogBytes
	// each.
	lines [2][]byte
	// last is the call's last error line that is not blank. cause is its first panic message; later
	// lines are usually consequences of that.
	last, cause []byte
	// more means that the next error line continues cause.
	more bool
}

// The files of a console.
const (
	stdout = iota
	stderr
)

// print buffers text and logs each complete line.
func (c *console) print(file int, text []byte) {
	for len(text) > 0 {
		line, rest, whole := bytes.Cut(text, []byte("\n"))
		room := maxLogBytes - len(c.lines[file])
		c.lines[file] = append(c.lines[file], line[:min(len(line), room)]...)
		if whole {
			c.flush(file)
		}
		text = rest
	}
}

// flush logs the unfinished line.
func (c *console) flush(file int) {
	if len(c.lines[file]) == 0 {
		return
	}
	if file == stderr {
		c.recordError(c.lines[file])
	}
	c.out.logLine(slog.LevelInfo, c.lines[file])
	c.lines[file] = c.lines[file][:0]
}

// recordError records an error line unless it is blank. It reuses its buffers, so a flood of lines
// causes no allocations.
func (c *console) recordError(line []byte) {
	if len(bytes.TrimSpace(line)) == 0 {
		return
	}
	c.last = append(c.last[:0], line...)
	switch thread := bytes.HasPrefix(line, []byte("thread '")) && bytes.Contains(line, []byte("' panicked at ")); {
	case c.more:
		c.cause, c.more = append(append(c.cause, ' '), line...), false
	case len(c.cause) > 0:
	case thread, isPanicLine(line):
		c.cause = append(c.cause[:0], line...)
		c.more = thread && bytes.HasSuffix(line, []byte(":"))
	}
}

// isPanicLine reports whether line starts a panic message of Go or a similar runtime.
func isPanicLine(line []byte) bool {
	return bytes.HasPrefix(line, []byte("panic:")) || bytes.HasPrefix(line, []byte("fatal error:")) || bytes.HasPrefix(line, []byte("runtime error"))
}

// errorSuffix returns ": " followed by the call's error line, or "" if there is none.
func (c *console) errorSuffix() string {
	c.flush(stderr)
	text := printable(c.last)
	if len(c.cause) > 0 {
		text = printable(c.cause)
	}
	if text == "" {
		return ""
	}
	return ": " + text
}

// reset flushes the output and clears the state of the call.
func (c *console) reset() {
	c.flush(stdout)
	c.flush(stderr)
	c.last, c.cause, c.more = c.last[:0], c.cause[:0], false
}

// log handles a message from the log import, with a level of the ABI.
func (c *console) log(level int32, text []byte) {
	if level >= abi.LogError {
		c.recordError(text)
	}
	c.out.logLine(logLevel(level), text)
}

// logLevel translates an ABI level. Levels above the known ones count as errors.
func logLevel(level int32) slog.Level {
	switch {
	case level <= abi.LogDebug:
		return slog.LevelDebug
	case level == abi.LogInfo:
		return slog.LevelInfo
	case level == abi.LogWarn:
		return slog.LevelWarn
	default:
		return slog.LevelError
	}
}

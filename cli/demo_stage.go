package cli

import (
	"fmt"
	"io"
	"os"
	"time"

	"golang.org/x/term"
)

// narrator prints a demonstration, coloured on a terminal, and counts its claims.
type narrator struct {
	out    io.Writer
	color  bool
	checks int
	began  time.Time
}

func newNarrator(out io.Writer) *narrator {
	f, ok := out.(*os.File)
	_, plain := os.LookupEnv("NO_COLOR")
	return &narrator{out: out, began: time.Now(), color: ok && !plain && term.IsTerminal(int(f.Fd()))}
}

func (s *narrator) title(text string) { s.printf("\n%s", s.bold(text)) }

// step begins a part and says how long the demonstration has run.
func (s *narrator) step(number, text string) {
	s.printf("\n%s %s %s", s.paint("36;1", number+"."), s.bold(text), s.dim(fmt.Sprintf("(%.1f s)", s.elapsed().Seconds())))
}

func (s *narrator) elapsed() time.Duration { return time.Since(s.began) }

func (s *narrator) printf(format string, args ...any) {
	_, _ = fmt.Fprintf(s.out, format+"\n", args...) // a closed pipe shows at the end, as an exit code
}

// check prints what was checked; the error says that it did not hold.
func (s *narrator) check(ok bool, format string, args ...any) error {
	text := fmt.Sprintf(format, args...)
	if !ok {
		s.printf("  %s %s", s.red("✗"), text)
		return fmt.Errorf("this claim does not hold: %s", text)
	}
	s.checks++
	s.printf("  %s %s", s.green("✓"), text)
	return nil
}

func (s *narrator) bold(text string) string  { return s.paint("1", text) }
func (s *narrator) dim(text string) string   { return s.paint("2", text) }
func (s *narrator) green(text string) string { return s.paint("32", text) }
func (s *narrator) red(text string) string   { return s.paint("31", text) }

func (s *narrator) paint(code, text string) string {
	if !s.color {
		return text
	}
	return "\x1b[" + code + "m" + text + "\x1b[0m"
}

package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"

	"golang.org/x/term"

	"github.com/kvnode/kvnode/input"
)

// errNoTerminal says that nobody can be asked.
var errNoTerminal = errors.New("there is no terminal")

// maxCredentialBytes bounds a file with a password or a token.
const maxCredentialBytes = 64 << 10

// readCredential returns the text of the file that a flag names, with LF at the ends of its lines. Errors
// leave the path out, since people put the secret itself there by mistake.
func readCredential(flag, path string) (string, error) {
	if path == "-" {
		return "", usagef("--%s takes no '-' here, since stdin is kept for data: name a file, which may be /dev/stdin", flag)
	}
	file, err := os.Open(path)
	if failed, ok := errors.AsType[*fs.PathError](err); ok {
		return "", fmt.Errorf("open the file that --%s names: %w", flag, failed.Err)
	}
	defer func() { _ = file.Close() }() // it was only read
	text, err := io.ReadAll(io.LimitReader(input.NewReader(file), maxCredentialBytes+1))
	switch {
	case err != nil:
		return "", fmt.Errorf("--%s: %w", flag, err)
	case len(text) > maxCredentialBytes:
		return "", fmt.Errorf("--%s: the file has more than %d KiB: name another one", flag, maxCredentialBytes>>10)
	default:
		return strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(text)), nil
	}
}

// readOnlyLine returns the one line of the file that a flag names, apart from blank ones.
func readOnlyLine(flag, path string) (string, error) {
	text, err := readCredential(flag, path)
	lines := slices.DeleteFunc(strings.Split(text, "\n"), func(line string) bool { return strings.TrimSpace(line) == "" })
	switch {
	case err != nil:
		return "", err
	case len(lines) == 0:
		return "", fmt.Errorf("--%s: %s is empty", flag, path)
	case len(lines) > 1:
		return "", fmt.Errorf("--%s: %s has several lines: keep only the one with the secret", flag, path)
	default:
		return lines[0], nil
	}
}

// readSecret reads a password. It does not guess whether a space at one of its ends belongs to it.
func readSecret(flag, path string) (string, error) {
	secret, err := readOnlyLine(flag, path)
	if secret != strings.TrimSpace(secret) {
		return "", fmt.Errorf("--%s: the line in %s begins or ends with a space: remove that", flag, path)
	}
	return secret, err
}

// askPassword reads a line from the terminal without showing it, also while data is piped in.
func (sh *shell) askPassword(ctx context.Context, prompt string) (string, error) {
	in, ok := sh.stdin.(*os.File)
	if !ok {
		return "", errNoTerminal
	}
	if tty, err := os.OpenFile("/dev/tty", os.O_RDWR, 0); err == nil {
		defer func() { _ = tty.Close() }() // nothing is buffered
		return readHidden(ctx, tty, tty, prompt)
	}
	return readHidden(ctx, in, sh.stderr, prompt)
}

func readHidden(ctx context.Context, in *os.File, out io.Writer, prompt string) (string, error) {
	fd := int(in.Fd())
	before, err := term.MakeRaw(fd)
	if err != nil {
		return "", errNoTerminal
	}
	defer func() { _ = term.Restore(fd, before) }() // fails when the terminal is gone
	terminal := term.NewTerminal(struct {
		io.Reader
		io.Writer
	}{in, out}, "")
	typed := make(chan string, 1)
	go func() { // a read of a terminal cannot be ended: after a signal it ends with the process
		defer close(typed)
		if line, err := terminal.ReadPassword(prompt); err == nil {
			typed <- line
		}
	}()
	select {
	case line, ok := <-typed:
		if ok {
			return line, nil
		}
	case <-ctx.Done():
	}
	_, _ = io.WriteString(out, "\r\n")
	return "", errors.New("no password was typed")
}

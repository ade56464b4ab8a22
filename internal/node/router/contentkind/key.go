package contentkind

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"unicode"

	"github.com/kvnode/kvnode/internal/base/format/input"
)

const maxKeyBytes = 4 << 10

var errBadKey = errors.New("write the key as one line of at most 4,096 bytes, without spaces around it")

// ReadKey reads the key of content hashes, unless path is empty. Call it before [Kind.Connect].
func (k *Kind) ReadKey(path string) (err error) {
	if path == "" {
		return nil
	}
	if k.key, err = readKey(path); err != nil {
		return fmt.Errorf("--content-key-file (Config.Content.KeyFile): %w", err)
	}
	return nil
}

// readKey drops line ends and blank lines. It refuses other invisible characters, which would
// silently give other hashes than the same key on another node.
func readKey(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }() // it was only read
	text, err := io.ReadAll(io.LimitReader(input.NewReader(f), 2*maxKeyBytes))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	lines := strings.FieldsFunc(string(text), func(r rune) bool { return r == '\r' || r == '\n' })
	key := strings.Join(slices.DeleteFunc(lines, func(line string) bool { return strings.TrimSpace(line) == "" }), "\n")
	if flaw := flawOf(key); flaw != "" {
		return nil, fmt.Errorf("%s %s: %w", path, flaw, errBadKey)
	}
	return []byte(key), nil
}

// flawOf says what is wrong with the file that has this key, or returns "".
func flawOf(key string) string {
	switch {
	case key == "":
		return "is empty"
	case len(key) > maxKeyBytes:
		return "is too long"
	case strings.Contains(key, "\n"):
		return "has several lines"
	case key != strings.TrimSpace(key):
		return "has spaces around the key"
	case strings.ContainsFunc(key, func(r rune) bool { return !unicode.IsPrint(r) }):
		return "has an invisible character"
	}
	return ""
}

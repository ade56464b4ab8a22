// Package mediatype validates the media types that content tables store, and says which of them a
// browser may display.
package mediatype

import (
	"fmt"
	"mime"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/kv"
)

// Octets is the type of a value that has none.
const Octets = "application/octet-stream"

// Normalize returns the form in which a type is stored, or "" for no type and for [Octets]. The result
// is printable ASCII, so it is safe in a header and on a terminal. The error wraps kv.ErrBadOption.
func Normalize(text string) (string, error) {
	if text == "" {
		return "", nil
	}
	if len(text) > kv.MaxContentTypeBytes {
		return "", tooLong(text)
	}
	essence, params, err := mime.ParseMediaType(text)
	normal := mime.FormatMediaType(essence, params)
	switch {
	case err != nil, !strings.Contains(essence, "/"), strings.Contains(essence, "*"), normal == "", !isPrintable(text + normal):
		return "", reword.As(fmt.Sprintf("bad content type %.80q: give a media type such as image/png", text), kv.ErrBadOption)
	case len(normal) > kv.MaxContentTypeBytes:
		return "", tooLong(normal)
	case essence == Octets:
		return "", nil
	}
	return normal, nil
}

func tooLong(text string) error {
	return reword.As(fmt.Sprintf("bad content type: it has %d bytes, and the limit is %d: shorten it", len(text), kv.MaxContentTypeBytes), kv.ErrBadOption)
}

func isPrintable(text string) bool {
	return !strings.ContainsFunc(text, func(r rune) bool { return r < ' ' || r > '~' })
}

// Essence returns a type in lower case and without its parameters.
func Essence(text string) string {
	essence, _, _ := strings.Cut(text, ";")
	return strings.ToLower(strings.TrimSpace(essence))
}

// IsPassive reports whether a browser displays a type without running anything in it. Unknown types
// are not passive, and neither is any kind of XML, which can embed HTML.
func IsPassive(text string) bool {
	essence := Essence(text)
	if strings.HasPrefix(essence, "audio/") || strings.HasPrefix(essence, "video/") {
		return !strings.Contains(essence, "xml")
	}
	return slices.Contains([]string{
		"application/json", "image/avif", "image/bmp", "image/gif", "image/jpeg", "image/png", "image/webp", "text/plain",
	}, essence)
}

// IsScript reports whether a browser might accept a type for a script or a worker. Every such type has
// this word in it, from text/javascript to text/jscript.
func IsScript(text string) bool { return strings.Contains(Essence(text), "script") }

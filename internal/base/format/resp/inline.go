package resp

import (
	"bytes"
	"encoding/hex"
	"strings"
)

const (
	spaces    = " \t\r\n\v\f"
	errQuotes = ProtocolError("unbalanced quotes in request")
)

// inline is Next for a line of words, which may be in single or double quotes.
func (p *Parser) inline(input []byte, args [][]byte) (_ [][]byte, size int, err error) {
	line, _, isComplete := bytes.Cut(input, []byte{'\n'})
	if len(line) > p.lineLimit() {
		return args, 0, ProtocolError("too big inline request")
	}
	if !isComplete {
		return args, 0, nil
	}
	if err := p.admit(len(line)/2 + 1); err != nil {
		return args, len(line) + 1, err
	}
	for rest := bytes.TrimLeft(line, spaces); len(rest) > 0; rest = bytes.TrimLeft(rest, spaces) {
		var word []byte
		if word, rest, err = cutWord(rest); err != nil {
			return args, 0, err
		}
		args = append(args, word)
	}
	if p.IsAnonymous && len(args) > maxAnonymousArguments {
		return args, 0, ProtocolError("unauthenticated inline request has too many arguments")
	}
	return args, len(line) + 1, nil
}

func cutWord(text []byte) (word, rest []byte, err error) {
	end := bytes.IndexAny(text, spaces+`"'`)
	if end < 0 {
		end = len(text)
	}
	if word, rest = text[:end:end], text[end:]; isWordEnd(rest) {
		return word, rest, nil
	}
	quote, rest := rest[0], rest[1:]
	for len(rest) > 0 && rest[0] != quote {
		c, size := unescape(rest, quote)
		word, rest = append(word, c), rest[size:]
	}
	if len(rest) == 0 || !isWordEnd(rest[1:]) {
		return nil, nil, errQuotes
	}
	return word, rest[1:], nil
}

func isWordEnd(rest []byte) bool { return len(rest) == 0 || strings.IndexByte(spaces, rest[0]) >= 0 }

// unescape decodes the first character of quoted text. Single quotes allow only \'.
func unescape(text []byte, quote byte) (c byte, size int) {
	if text[0] != '\\' || len(text) == 1 || quote == '\'' && text[1] != quote {
		return text[0], 1
	}
	if text[1] == 'x' && len(text) >= 4 {
		if decoded, err := hex.AppendDecode(nil, text[2:4]); err == nil {
			return decoded[0], 4
		}
	}
	if i := strings.IndexByte("nrtba", text[1]); i >= 0 {
		return "\n\r\t\b\a"[i], 2
	}
	return text[1], 2
}

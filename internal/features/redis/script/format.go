package script

import (
	"fmt"
	"math"
	"strings"

	lua "github.com/yuin/gopher-lua"
)

// directive is one conversion of string.format, such as %-8.2f.
type directive struct {
	flags string
	// precision is negative if there is none.
	width, precision int
	verb             byte
}

func (s *state) stringFormat(l *lua.LState) int {
	var result strings.Builder
	write := func(text string) {
		s.budget.spend(elementWork)
		s.budget.charge(len(text))
		result.WriteString(text)
	}
	for format, position := checkString(l, 1), 1; ; {
		literal, rest, found := strings.Cut(format, "%")
		write(literal)
		if !found {
			return push(l, lua.LString(result.String()))
		}
		if format, found = strings.CutPrefix(rest, "%"); found {
			write("%")
			continue
		}
		var d directive
		d, format = cutDirective(l, rest)
		position++
		s.budget.spend(directiveWork)
		write(d.format(l, position))
	}
}

func cutDirective(l *lua.LState, text string) (d directive, rest string) {
	const flags = "-+ #0"
	rest = strings.TrimLeft(text, flags)
	d = directive{flags: text[:len(text)-len(rest)], precision: -1}
	budgetOf(l).spend(len(d.flags))
	if len(d.flags) > len(flags) {
		l.RaiseError("invalid format (repeated flags)")
	}
	if d.width, rest = cutWidth(l, rest); strings.HasPrefix(rest, ".") {
		d.precision, rest = cutWidth(l, rest[1:])
	}
	if rest == "" {
		l.RaiseError("invalid option '%c' to 'format'", '%')
	}
	d.verb = rest[0]
	return d, rest[1:]
}

func cutWidth(l *lua.LState, text string) (width int, rest string) {
	rest = strings.TrimLeft(text, "0123456789")
	digits := text[:len(text)-len(rest)]
	budgetOf(l).spend(len(digits))
	if len(digits) > 2 {
		l.RaiseError("invalid format (width or precision too long)")
	}
	for _, digit := range digits {
		width = 10*width + int(digit-'0')
	}
	return width, rest
}

func (d directive) format(l *lua.LState, position int) string {
	switch d.verb {
	case 'd', 'i':
		return d.number('d', truncate(checkNumber(l, position)))
	case 'u':
		return d.number('d', uint64(truncate(checkNumber(l, position))))
	case 'o', 'x', 'X':
		return d.number(d.verb, uint64(truncate(checkNumber(l, position))))
	case 'e', 'E', 'f', 'g', 'G':
		n := checkNumber(l, position)
		if math.IsNaN(n) || math.IsInf(n, 0) {
			return d.pad(display(lua.LNumber(n)))
		}
		if d.precision < 0 {
			d.precision = 6
		}
		text := d.number(d.verb, n)
		budgetOf(l).spend(4 * len(strings.TrimSpace(text))) // a number can have 400 digits
		return text
	case 'c':
		return d.pad(string([]byte{byte(checkInt(l, position))}))
	case 's':
		return d.pad(substring(checkString(l, position), 1, d.precision))
	case 'q':
		budgetOf(l).spend(directiveWork + len(checkString(l, position))/2)
		escapes := strings.NewReplacer(`"`, `\"`, `\`, `\\`, "\n", "\\\n", "\r", `\r`, "\x00", `\000`)
		return `"` + escapes.Replace(checkString(l, position)) + `"`
	}
	l.RaiseError("invalid option '%%%c' to 'format'", d.verb)
	return ""
}

func (d directive) number(verb byte, n any) string {
	if d.precision < 0 {
		return fmt.Sprintf("%"+d.flags+"*"+string(verb), d.width, n)
	}
	return fmt.Sprintf("%"+d.flags+"*.*"+string(verb), d.width, d.precision, n)
}

// pad counts bytes, whereas fmt counts runes.
func (d directive) pad(text string) string {
	padding := strings.Repeat(" ", max(d.width-len(text), 0))
	if strings.Contains(d.flags, "-") {
		return text + padding
	}
	return padding + text
}

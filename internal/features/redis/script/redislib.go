package script

import (
	"bytes"
	"errors"
	"slices"
	"strings"

	lua "github.com/yuin/gopher-lua"

	"github.com/kvnode/kvnode/internal/base/format/resp"
	"github.com/kvnode/kvnode/internal/features/redis"
)

const wrongArgumentsText = "ERR wrong number or type of arguments"

var errMalformedReply = errors.New("script: a command's reply is not RESP2")

func (s *state) redisFunctions() functions {
	return functions{
		"call":               s.redisCall,
		"error_reply":        s.errorReply,
		"log":                func(*lua.LState) int { return 0 }, // clients must not be able to fill the node's log
		"pcall":              func(l *lua.LState) int { return push(l, s.command(l)) },
		"replicate_commands": func(l *lua.LState) int { return push(l, lua.LTrue) },
		"sha1hex":            redisSHA1Hex,
		"status_reply":       s.statusReply,
	}
}

func (s *state) redisCall(l *lua.LState) int {
	result := s.command(l)
	if _, isError := stringField(result, "err"); isError {
		l.Error(result, 0)
	}
	return push(l, result)
}

func (s *state) command(l *lua.LState) lua.LValue {
	if l.GetTop() == 0 {
		return s.tagged(l, "err", "ERR Please specify at least one argument for this redis lib call")
	}
	if !s.collectArguments(l) {
		return s.tagged(l, "err", "ERR Lua redis lib command arguments must be strings or integers")
	}
	if s.isReadOnly && hasEffects(s.args[0]) {
		return s.tagged(l, "err", "ERR Write commands are not allowed from read-only scripts.")
	}
	s.isInCommand = true
	reply, err := s.call(s.args)
	s.isInCommand = false
	clear(s.args)
	if err != nil {
		panic(abort{err})
	}
	s.budget.charge(len(reply))
	result, _ := s.decode(l, reply)
	return result
}

func hasEffects(command []byte) bool {
	c := redis.Lookup(command)
	return c != nil && (c.Is(redis.Write) || c.Publishes())
}

// collectArguments fills s.args with copies, which the command may retain.
func (s *state) collectArguments(l *lua.LState) bool {
	s.args, s.scratch = s.args[:0], s.scratch[:0]
	for i := 1; i <= l.GetTop(); i++ {
		s.budget.spend(elementWork)
		start := len(s.scratch)
		switch v := l.Get(i).(type) {
		case lua.LString:
			s.budget.charge(len(v))
			s.scratch = append(s.scratch, v...)
		case lua.LNumber:
			s.budget.spend(numberWork)
			s.budget.charge(redisDigits)
			s.scratch = appendNumber(s.scratch, float64(v), redisDigits)
		default:
			return false
		}
		s.args = append(s.args, s.scratch[start:])
	}
	s.copyArguments()
	return true
}

// copyArguments uses one allocation, unless a retained argument would then keep much else alive.
func (s *state) copyArguments() {
	const maxSharedBytes = 1 << 10
	if len(s.scratch) > maxSharedBytes {
		for i, arg := range s.args {
			s.args[i] = slices.Clip(bytes.Clone(arg))
		}
		return
	}
	rest := bytes.Clone(s.scratch)
	for i, arg := range s.args {
		s.args[i], rest = rest[:len(arg):len(arg)], rest[len(arg):]
	}
}

func (s *state) decode(l *lua.LState, input []byte) (value lua.LValue, rest []byte) {
	r, size := resp.ParseReply(input)
	if size == 0 {
		panic(abort{errMalformedReply})
	}
	s.budget.spend(2 * elementWork)
	rest = input[size:]
	switch r.Type { //nolint:exhaustive // The other types are those of RESP3.
	case resp.Integer:
		return lua.LNumber(r.Number), rest
	case resp.Bulk:
		return lua.LString(r.Bytes), rest
	case resp.Null:
		return lua.LFalse, rest
	case resp.Status:
		return s.tagged(l, "ok", string(r.Bytes)), rest
	case resp.Error:
		return s.tagged(l, "err", commandErrorText(string(r.Bytes))), rest
	case resp.Array:
		t := s.newArray(l, int(r.Number))
		for range r.Number {
			value, rest = s.decode(l, rest)
			t.Append(value)
		}
		return t, rest
	}
	panic(abort{errMalformedReply})
}

// commandErrorText replaces the errors that Redis words differently in a script.
func commandErrorText(text string) string {
	switch {
	case strings.HasPrefix(text, "ERR unknown command"):
		return "ERR Unknown Redis command called from script"
	case strings.HasPrefix(text, "ERR wrong number of arguments for"):
		return "ERR Wrong number of args calling Redis command from script"
	}
	return text
}

// tagged returns the table {[tag] = text}, which represents a status or an error.
func (s *state) tagged(l *lua.LState, tag, text string) *lua.LTable {
	s.budget.charge(tableBytes/2 + len(text))
	t := l.CreateTable(0, 1)
	t.Metatable = s.tableMeta
	t.RawSetString(tag, lua.LString(text))
	return t
}

func (s *state) statusReply(l *lua.LState) int {
	text, ok := l.Get(1).(lua.LString)
	if !ok || l.GetTop() != 1 {
		return push(l, s.tagged(l, "err", wrongArgumentsText))
	}
	return push(l, s.tagged(l, "ok", string(text)))
}

func (s *state) errorReply(l *lua.LState) int {
	given, ok := l.Get(1).(lua.LString)
	if !ok || l.GetTop() != 1 {
		given = wrongArgumentsText
	}
	text := strings.TrimPrefix(string(given), "-")
	if !strings.Contains(text, " ") {
		text = "ERR " + text
	}
	trimmed := strings.TrimRight(text, "\r\n")
	s.budget.spend(len(text) - len(trimmed))
	return push(l, s.tagged(l, "err", trimmed))
}

func redisSHA1Hex(l *lua.LState) int {
	if l.GetTop() != 1 {
		l.Error(lua.LString("wrong number of arguments"), 0)
	}
	text, _ := toString(l.Get(1))
	budgetOf(l).spend(len(text) / 2)
	return push(l, lua.LString(sha1Hex([]byte(text))))
}

package script

import (
	"fmt"
	"math/rand/v2"
	"strings"

	lua "github.com/yuin/gopher-lua"

	"github.com/kvnode/kvnode/internal/base/format/resp"
)

// state is a Lua environment that runs one script at a time.
type state struct {
	budget    budget
	internals internals
	call      func(args [][]byte) ([]byte, error)
	// isInCommand is set during call, whose panics are not the script's errors.
	isInCommand bool
	isReadOnly  bool
	seed        uint64

	// Scripts see globals through the read-only proxy env.
	globals, env *lua.LTable
	// tableMeta is the metatable of all writable tables, and stringMeta that of strings.
	tableMeta, stringMeta *lua.LTable

	// threads has a stack for the script and for each level of pcall; depth of them are in use.
	// With a single stack, gopher-lua's errors would detach closures from the locals outside pcall.
	threads [1 + maxPcallDepth]*lua.LState
	depth   int

	// These buffers are reused between commands.
	args    [][]byte
	scratch []byte
}

func newState() *state {
	s := &state{internals: findInternals(), seed: rand.Uint64()}
	s.openLibraries()
	return s
}

func (s *state) run(out *resp.Writer, p *program, keys, argv [][]byte) (err error) {
	defer func() {
		switch reason := recover().(type) {
		case nil:
		case abort:
			err = reason.err
		default:
			panic(reason)
		}
	}()
	s.isReadOnly = p.isReadOnly
	l := s.thread()
	s.globals.RawSetString("KEYS", s.stringArray(l, keys))
	s.globals.RawSetString("ARGV", s.stringArray(l, argv))
	l.Push(l.NewFunctionFromProto(p.proto))
	e := encoder{out: out, budget: &s.budget, end: len(out.Bytes) + maxReplyBytes, capacity: cap(out.Bytes)}
	if thrown := s.protect(l); thrown != nil {
		text, ok := stringField(thrown, "err")
		if !ok {
			text = "ERR " + display(thrown)
		}
		e.reserve(len(text))
		out.Error(fmt.Sprintf("%s script: %s, on @%s:%d.", text, p.sha, chunkName, currentLine(l, 0)))
	} else {
		e.value(l.Get(1), 0)
		l.SetTop(0)
	}
	e.reserve(0)
	return nil
}

// reset prepares for the next run, and drops whatever could keep much memory alive.
func (s *state) reset() {
	s.call, s.isInCommand, s.seed = nil, false, rand.Uint64()
	s.globals.RawSetString("KEYS", lua.LNil)
	s.globals.RawSetString("ARGV", lua.LNil)
	if s.budget.isLarge() {
		clear(s.threads[:])
		s.args, s.scratch = nil, nil
	}
}

// thread returns an empty stack for the next call of protect.
func (s *state) thread() *lua.LState {
	if s.depth == len(s.threads) {
		panic(abort{errStack})
	}
	l := s.threads[s.depth]
	if l == nil {
		l = newThread()
		l.Env = s.env
		l.SetMetatable(lua.LString(""), s.stringMeta)
		l.SetContext(&s.budget)
		s.threads[s.depth] = l
	}
	l.SetTop(0)
	return l
}

func newThread() *lua.LState {
	l := lua.NewState(lua.Options{
		SkipOpenLibs: true, CallStackSize: maxCallDepth,
		RegistrySize: 256, RegistryGrowStep: 2048, RegistryMaxSize: maxStackValues,
	})
	l.Panic = func(l *lua.LState) { panic(&lua.ApiError{Object: l.Get(-1)}) }
	return l
}

// protect calls the function at the bottom of l, and leaves its results there. After a Lua error it
// returns the error value. The thread then keeps its frames for currentLine, and is not reused.
func (s *state) protect(l *lua.LState) (thrown lua.LValue) {
	s.depth++
	defer func() {
		s.depth--
		if reason := recover(); reason != nil {
			s.threads[s.depth] = nil
			thrown = s.errorValue(reason)
		}
	}()
	l.Call(l.GetTop()-1, lua.MultRet)
	return nil
}

// errorValue returns the Lua value of a panic, or panics again if scripts must not catch it.
func (s *state) errorValue(reason any) lua.LValue {
	if _, isAbort := reason.(abort); isAbort || s.isInCommand {
		panic(reason)
	}
	raised, ok := reason.(*lua.ApiError)
	if !ok {
		panic(abort{LimitError(fmt.Sprint("script is not supported by the interpreter: ", reason))})
	}
	text, _ := raised.Object.(lua.LString)
	if strings.HasSuffix(string(text), " stack overflow") || strings.HasSuffix(string(text), " registry overflow") {
		panic(abort{errStack})
	}
	s.budget.spend(errorWork)
	s.budget.charge(threadBytes + len(text))
	return raised.Object
}

// currentLine returns the line of the first Lua function at or above a level of the stack, or 0.
func currentLine(l *lua.LState, level int) int {
	for ; level < maxCallDepth; level++ {
		frame, ok := l.GetStack(level)
		if !ok {
			break
		}
		if _, err := l.GetInfo("l", frame, lua.LNil); err == nil && frame.CurrentLine > 0 {
			return frame.CurrentLine
		}
	}
	return 0
}

func (s *state) stringArray(l *lua.LState, all [][]byte) *lua.LTable {
	t := s.newArray(l, len(all))
	for _, b := range all {
		s.budget.charge(len(b))
		t.Append(lua.LString(b))
	}
	return t
}

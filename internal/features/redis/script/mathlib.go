package script

import (
	"math"

	lua "github.com/yuin/gopher-lua"
)

// These are the parameters of POSIX's lrand48, the generator that Redis uses.
const (
	seedLowBits    = 0x330E
	seedMultiplier = 0x5DEECE66D
	seedIncrement  = 0xB
	seedMask       = 1<<48 - 1
)

func (s *state) mathLibrary(l *lua.LState) *lua.LTable {
	lua.OpenMath(l)
	library := l.CheckTable(-1)
	library.ForEach(func(_, member lua.LValue) {
		if f, ok := member.(*lua.LFunction); ok {
			f.GFunction = withNumbers(f.GFunction)
		}
	})
	library.RawSetString("huge", lua.LNumber(math.Inf(1)))
	library.RawSetString("mod", library.RawGetString("fmod"))
	return l.SetFuncs(library, functions{"random": s.random, "randomseed": s.randomSeed})
}

// withNumbers converts string arguments before gopher-lua does, which would read "010" as octal.
func withNumbers(f lua.LGFunction) lua.LGFunction {
	return func(l *lua.LState) int {
		for i := 1; i <= l.GetTop(); i++ {
			if l.Get(i).Type() == lua.LTString {
				l.Replace(i, lua.LNumber(checkNumber(l, i)))
			}
		}
		return f(l)
	}
}

// stringArithmetic returns metamethods that do for operators what withNumbers does for functions.
func stringArithmetic() functions {
	binary := func(f func(a, b float64) float64) lua.LGFunction {
		return func(l *lua.LState) int { return push(l, lua.LNumber(f(operand(l, 1), operand(l, 2)))) }
	}
	return functions{
		"__add": binary(func(a, b float64) float64 { return a + b }),
		"__sub": binary(func(a, b float64) float64 { return a - b }),
		"__mul": binary(func(a, b float64) float64 { return a * b }),
		"__div": binary(func(a, b float64) float64 { return a / b }),
		"__mod": binary(func(a, b float64) float64 { return a - math.Floor(a/b)*b }),
		"__pow": binary(math.Pow),
		"__unm": func(l *lua.LState) int { return push(l, lua.LNumber(-operand(l, 1))) },
	}
}

func operand(l *lua.LState, position int) float64 {
	n, ok := toNumber(l, l.Get(position))
	if !ok {
		l.RaiseError("attempt to perform arithmetic on a %s value", l.Get(position).Type())
	}
	return n
}

func (s *state) random(l *lua.LState) int {
	s.seed = (s.seed*seedMultiplier + seedIncrement) & seedMask
	fraction := float64((s.seed>>17)%math.MaxInt32) / math.MaxInt32
	low, count := 1.0, l.GetTop()
	switch {
	case count == 0:
		return push(l, lua.LNumber(fraction))
	case count == 2:
		low = math.Trunc(checkNumber(l, 1))
	case count > 2:
		l.RaiseError("wrong number of arguments")
	}
	high := math.Trunc(checkNumber(l, count))
	if high < low {
		l.ArgError(count, "interval is empty")
	}
	return push(l, lua.LNumber(math.Floor(fraction*(high-low+1))+low))
}

func (s *state) randomSeed(l *lua.LState) int {
	s.seed = uint64(truncate(checkNumber(l, 1)))<<16 | seedLowBits
	return 0
}

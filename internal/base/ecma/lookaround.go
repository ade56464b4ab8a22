package ecma

import (
	"regexp/syntax"
	"slices"
)

// automaton is the nondeterministic automaton of a pattern, or of one lookaround in it.
//
// Without backreferences, whether a lookaround is true depends only on the position in the text. So each is
// evaluated first, for all positions in one pass, and the enclosing pattern looks the result up. A lookbehind is true
// where a match of it ends. A lookahead is true where a match of its reverse ends, if the text is read backwards.
type automaton struct {
	program               *syntax.Prog
	isBackward, isNegated bool
	// In program, the empty capturing group with the number i stands for lookarounds[i].
	lookarounds []*automaton
}

// newAutomaton compiles the inside of a lookaround of a kind, or with the kind "" a whole pattern.
func newAutomaton(tree *syntax.Regexp, kind string) *automaton {
	a := &automaton{isBackward: kind == ahead || kind == notAhead, isNegated: kind == notAhead || kind == notBehind}
	a.program, _ = syntax.Compile(a.extractLookarounds(tree).Simplify()) // it never fails
	return a
}

// extractLookarounds returns a copy of a tree, in the order in which it is read, whose only groups stand for lookarounds.
func (a *automaton) extractLookarounds(r *syntax.Regexp) *syntax.Regexp {
	switch {
	case r.Name != "":
		a.lookarounds = append(a.lookarounds, newAutomaton(r.Sub[0], r.Name))
		return &syntax.Regexp{Op: syntax.OpCapture, Cap: len(a.lookarounds) - 1, Sub: []*syntax.Regexp{{Op: syntax.OpEmptyMatch}}}
	case r.Op == syntax.OpCapture:
		return a.extractLookarounds(r.Sub[0])
	}
	copied := &syntax.Regexp{Op: r.Op, Flags: r.Flags, Min: r.Min, Max: r.Max, Rune: slices.Clone(r.Rune)}
	for _, sub := range r.Sub {
		copied.Sub = append(copied.Sub, a.extractLookarounds(sub))
	}
	if a.isBackward {
		slices.Reverse(copied.Sub)
		if r.Op == syntax.OpLiteral {
			slices.Reverse(copied.Rune)
		}
	}
	return copied
}

// MatchString implements Matcher.
func (a *automaton) MatchString(text string) bool {
	return slices.Contains(a.evaluate([]rune(text)), true)
}

// evaluate returns for each position from 0 to len(text) whether a match ends there or, if isNegated, none does.
func (a *automaton) evaluate(text []rune) []bool {
	p := pass{program: a.program, visited: make([]int, len(a.program.Inst))}
	for _, lookaround := range a.lookarounds {
		p.lookarounds = append(p.lookarounds, lookaround.evaluate(text))
	}
	results := make([]bool, len(text)+1)
	for n := range results {
		position, next := n, n
		if a.isBackward {
			position = len(text) - n
			next = position - 1
		}
		boundaries := syntax.EmptyOpContext(runeAt(text, position-1), runeAt(text, position))
		hasMatched := p.step(position, boundaries, runeAt(text, next))
		results[position] = hasMatched != a.isNegated
	}
	return results
}

// runeAt returns -1 outside the text.
func runeAt(text []rune, i int) rune {
	if i < 0 || i >= len(text) {
		return -1
	}
	return text[i]
}

// pass is one run of an automaton over a text.
type pass struct {
	program     *syntax.Prog
	lookarounds [][]bool
	// states has the instructions at which the next step continues. spare is a buffer for them.
	states, spare []uint32
	// visited has, for each instruction, one more than the position at which it has run last.
	visited []int
}

// step runs each instruction that is reachable at a position once, and reads the next character.
func (p *pass) step(position int, boundaries syntax.EmptyOp, next rune) (hasMatched bool) {
	stack := p.states
	stack = append(stack, uint32(p.program.Start)) // a match may begin anywhere
	p.states = p.spare[:0]
	for len(stack) > 0 {
		index := stack[len(stack)-1]
		stack = stack[:len(stack)-1]
		if p.visited[index] == position+1 {
			continue
		}
		p.visited[index] = position + 1
		switch inst := &p.program.Inst[index]; inst.Op {
		case syntax.InstFail:
		case syntax.InstMatch:
			hasMatched = true
		case syntax.InstAlt, syntax.InstAltMatch:
			stack = append(stack, inst.Out, inst.Arg)
		case syntax.InstNop, syntax.InstCapture, syntax.InstEmptyWidth:
			if p.allows(inst, position, boundaries) {
				stack = append(stack, inst.Out)
			}
		case syntax.InstRune, syntax.InstRune1, syntax.InstRuneAny, syntax.InstRuneAnyNotNL:
			if inst.MatchRune(next) {
				p.states = append(p.states, inst.Out)
			}
		}
	}
	p.spare = stack
	return hasMatched
}

// allows reports whether an instruction that reads no character succeeds at a position.
func (p *pass) allows(inst *syntax.Inst, position int, boundaries syntax.EmptyOp) bool {
	if inst.Op == syntax.InstCapture {
		return p.lookarounds[inst.Arg/2][position] // a group has one instruction at each end
	}
	return inst.Op == syntax.InstNop || inst.Arg&^uint32(boundaries) == 0
}

package enginerules_test

import (
	"go/ast"
	"go/token"
	"go/types"
	"slices"
)

// stepTypes are the types of the step's state: env, peer, processState, and all that hold one of them.
type stepTypes struct {
	*source

	names map[string]bool
}

// mayHoldStep reports whether a type may hold the step's state without being a part of it. CarriedState
// takes it from one incarnation to the next.
func mayHoldStep(name string) bool {
	return slices.Contains([]string{"eventLoop", "Driver", "CarriedState"}, name)
}

// isShared reports whether the goroutines of clients use a type.
func isShared(name string) bool {
	return slices.Contains([]string{"Engine", "sharedState", "store", "table", "partition", "journal", "loader", "clusterView", "Job"}, name)
}

func findStepTypes(s *source) stepTypes {
	step := stepTypes{s, map[string]bool{"env": true, "peer": true, "processState": true}}
	for before := 0; before < len(step.names); {
		before = len(step.names)
		for field, owner := range s.owners {
			if step.includes(field.Type()) && !mayHoldStep(owner) && !isShared(owner) {
				step.names[owner] = true
			}
		}
	}
	return step
}

// includes reports whether a type is one of them, or a container of one.
func (step stepTypes) includes(t types.Type) bool {
	switch t := types.Unalias(t).(type) {
	case *types.Named:
		return step.names[step.nameOf(t)] || slices.ContainsFunc(slices.Collect(t.TypeArgs().Types()), step.includes)
	case *types.Map:
		return step.includes(t.Key()) || step.includes(t.Elem())
	case interface{ Elem() types.Type }:
		return step.includes(t.Elem())
	}
	return false
}

// areIn reports whether a function gets or builds the step's state, as Input.apply does. It then runs in the step.
func (step stepTypes) areIn(signature *types.Signature) bool {
	all := slices.AppendSeq(slices.Collect(signature.Params().Variables()), signature.Results().Variables())
	if signature.Recv() != nil {
		all = append(all, signature.Recv())
	}
	return slices.ContainsFunc(all, func(v *types.Var) bool { return step.includes(v.Type()) })
}

func (step stepTypes) check() {
	for field, owner := range step.owners {
		if isShared(owner) && step.includes(field.Type()) {
			step.report(field.Pos(), "%s is shared, and must not hold the step's state", owner)
		}
	}
	for _, f := range step.functions {
		results := f.object.Signature().Results()
		buildsHolder := f.receiver == "" && results.Len() > 0 && mayHoldStep(step.nameOf(results.At(0).Type()))
		if buildsHolder || f.Name.Name == "newSharedState" {
			continue
		}
		step.checkAssignments(f)
		switch {
		case mayHoldStep(f.receiver):
		case step.areIn(f.object.Signature()) && !isShared(f.receiver):
			step.checkInside(f.Body)
		default:
			step.checkOutside(f.Body)
		}
	}
}

// checkOutside checks code that may run on any goroutine.
func (step stepTypes) checkOutside(body ast.Node) {
	ast.Inspect(body, func(n ast.Node) bool {
		if callback, ok := n.(*ast.FuncLit); ok && step.areIn(step.TypeOf(callback).(*types.Signature)) {
			step.checkInside(callback.Body) // only the step has the arguments to call it
			return false
		}
		if e, ok := n.(ast.Expr); ok && step.Types[e].IsValue() && step.includes(step.TypeOf(e)) {
			step.report(n.Pos(), "uses the step's state outside the step: post an input instead")
		}
		return true
	})
}

// checkInside checks code of the step.
func (step stepTypes) checkInside(body ast.Node) {
	for n := range ast.Preorder(body) {
		switch n := n.(type) {
		case *ast.GoStmt:
			step.report(n.Pos(), "the step starts a goroutine: return an effect instead")
		case *ast.Ident:
			if f, ok := step.Uses[n].(*types.Func); ok && waitsOrStarts(f) {
				step.report(n.Pos(), "the step waits or starts a goroutine with %s: return an effect instead", n.Name)
			}
		case *ast.UnaryExpr:
			if n.Op == token.ARROW {
				step.report(n.Pos(), "the step waits for a channel: post an input instead")
			}
		}
		if e, ok := n.(ast.Expr); ok && step.nameOf(step.TypeOf(e)) == "Engine" {
			step.report(n.Pos(), "the step uses the Engine, whose methods may wait for the step: return an effect instead")
		}
	}
}

func waitsOrStarts(f *types.Func) bool {
	return slices.Contains([]string{"Go", "AfterFunc", "Sleep", "Wait"}, f.Name())
}

// checkAssignments keeps state that needs a lock out of sharedState.
func (step stepTypes) checkAssignments(f function) {
	for n := range ast.Preorder(f.Body) {
		var targets []ast.Expr
		switch n := n.(type) {
		case *ast.AssignStmt:
			targets = n.Lhs
		case *ast.IncDecStmt:
			targets = []ast.Expr{n.X}
		case *ast.CallExpr:
			if name := types.ExprString(n.Fun); name == "delete" || name == "clear" {
				targets = n.Args[:1]
			}
		}
		if slices.ContainsFunc(targets, step.isInSharedState) {
			step.report(n.Pos(), "assigns to the shared state: use an atomic value, or a type with its own mutex")
		}
	}
}

// isInSharedState reports whether an expression is a field of sharedState, or a part of one.
func (step stepTypes) isInSharedState(e ast.Expr) bool {
	switch e := e.(type) {
	case *ast.SelectorExpr:
		return step.owners[step.Uses[e.Sel]] == "sharedState" || step.isInSharedState(e.X)
	case *ast.IndexExpr:
		return step.isInSharedState(e.X)
	}
	return false
}

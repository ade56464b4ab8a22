package script

import (
	"strconv"

	lua "github.com/yuin/gopher-lua"
	"github.com/yuin/gopher-lua/ast"
)

// Rewritten code calls these globals. They are not identifiers, so scripts cannot shadow them.
const (
	concatName = "(concat)"
	tableName  = "(table)"
	keyName    = "(key)"
	numberName = "(number)"
	valuesName = "(values)"
)

// unusedName is the name of the locals that the rewriter adds.
const unusedName = "(unused)"

const (
	// The compiler is recursive, and folds constants in time quadratic in the depth.
	maxSyntaxDepth = 250
	// The compiler allocates 20 KiB for each function.
	maxFunctions = 1000
	// The compiler emits wrong code for slightly longer table constructors.
	maxFields = 25_000
)

// rewriter changes a syntax tree in place, so that allocations are charged, and to avoid cases in
// which gopher-lua differs from Lua. It panics with the reason if it rejects the script.
type rewriter struct{ depth, functions int }

func (r *rewriter) enter() {
	if r.depth++; r.depth > maxSyntaxDepth {
		panic("chunk has too many syntax levels")
	}
}

func (r *rewriter) block(statements []ast.Stmt) {
	r.enter()
	for _, s := range statements {
		r.statement(s)
	}
	r.depth--
}

func (r *rewriter) statement(statement ast.Stmt) {
	switch s := statement.(type) {
	case *ast.AssignStmt:
		r.assignment(s)
	case *ast.LocalAssignStmt:
		r.declaration(s)
	case *ast.FuncCallStmt:
		r.each(&s.Expr)
	case *ast.DoBlockStmt:
		r.block(s.Stmts)
	case *ast.WhileStmt:
		r.each(&s.Condition)
		s.Stmts = r.loopBody(s.Stmts)
	case *ast.RepeatStmt:
		r.each(&s.Condition)
		s.Stmts = r.loopBody(s.Stmts)
	case *ast.IfStmt:
		r.each(&s.Condition)
		r.block(s.Then)
		r.block(s.Else)
	case *ast.NumberForStmt:
		s.Init, s.Limit, s.Step = r.loopBound(s.Init), r.loopBound(s.Limit), r.loopBound(s.Step)
		r.block(s.Stmts)
	case *ast.GenericForStmt:
		r.iteration(s)
	case *ast.FuncDefStmt:
		r.each(&s.Name.Func, &s.Name.Receiver)
		r.expression(s.Func)
	case *ast.ReturnStmt:
		r.list(s.Exprs)
	case *ast.GotoStmt, *ast.LabelStmt:
		panic("Lua 5.1 has no goto")
	}
}

// declaration adds a second name to `local f = function`, whose body would otherwise see f, as that of
// `local function f` does. The parser sets the last line only for the latter.
func (r *rewriter) declaration(s *ast.LocalAssignStmt) {
	if r.list(s.Exprs); len(s.Exprs) == 1 && s.LastLine() == 0 {
		if _, isFunction := s.Exprs[0].(*ast.FunctionExpr); isFunction {
			s.Names = append(s.Names, unusedName)
		}
	}
}

// assignment passes the right side through a plain call where gopher-lua would assign a local too
// early or not at all, as in `a, b = b, a`, `a = f() and b` and `parameter = (f(parameter))`.
func (r *rewriter) assignment(s *ast.AssignStmt) {
	r.list(s.Lhs)
	r.list(s.Rhs)
	if _, isLogical := s.Rhs[0].(*ast.LogicalOpExpr); isLogical || len(s.Lhs) > 1 || len(s.Rhs) > 1 {
		s.Rhs = []ast.Expr{callGlobal(valuesName, s.Rhs...)}
	}
	if call, ok := s.Rhs[0].(*ast.FuncCallExpr); ok {
		call.AdjustRet = false
	}
}

// iteration declares at least three variables. gopher-lua initializes only as many of a loop's three
// control values as it has variables, which breaks `for k in next, t`.
func (r *rewriter) iteration(s *ast.GenericForStmt) {
	for len(s.Names) < 3 {
		s.Names = append(s.Names, unusedName)
	}
	r.list(s.Exprs)
	s.Stmts = r.loopBody(s.Stmts)
}

// loopBody keeps a loop from starting with a jump, such as break, because gopher-lua miscomputes a
// backward jump to another jump.
func (r *rewriter) loopBody(body []ast.Stmt) []ast.Stmt {
	r.block(body)
	return append([]ast.Stmt{&ast.LocalAssignStmt{Names: []string{unusedName}}}, body...)
}

// loopBound converts a string to a number, as Lua does in `for i = 1, ARGV[1]`.
func (r *rewriter) loopBound(e ast.Expr) ast.Expr {
	switch e = r.expression(e); e.(type) {
	case nil, *ast.NumberExpr, *ast.UnaryLenOpExpr:
		return e
	}
	return callGlobal(numberName, single(e))
}

func (r *rewriter) list(all []ast.Expr) {
	for i := range all {
		r.each(&all[i])
	}
}

func (r *rewriter) each(all ...*ast.Expr) {
	for _, e := range all {
		*e = r.expression(*e)
	}
}

func (r *rewriter) expression(expression ast.Expr) ast.Expr {
	r.enter()
	defer func() { r.depth-- }()
	switch e := expression.(type) {
	case *ast.StringConcatOpExpr:
		return r.concatenation(e)
	case *ast.TableExpr:
		return r.constructor(e)
	case *ast.NumberExpr:
		// gopher-lua would read 010 as octal.
		if n, ok := parseNumber(e.Value); ok {
			e.Value = strconv.FormatFloat(n, 'g', -1, 64)
		}
	case *ast.AttrGetExpr:
		r.each(&e.Object, &e.Key)
	case *ast.FuncCallExpr:
		r.each(&e.Func, &e.Receiver)
		r.list(e.Args)
	case *ast.LogicalOpExpr:
		r.each(&e.Lhs, &e.Rhs)
	case *ast.RelationalOpExpr:
		r.each(&e.Lhs, &e.Rhs)
	case *ast.ArithmeticOpExpr:
		r.each(&e.Lhs, &e.Rhs)
	case *ast.UnaryMinusOpExpr:
		r.each(&e.Expr)
	case *ast.UnaryNotOpExpr:
		r.each(&e.Expr)
	case *ast.UnaryLenOpExpr:
		r.each(&e.Expr)
	case *ast.FunctionExpr:
		if r.functions++; r.functions > maxFunctions {
			panic("chunk has too many functions")
		}
		r.block(e.Stmts)
	}
	return expression
}

// concatenation turns a whole chain a .. b .. c into one call.
func (r *rewriter) concatenation(e *ast.StringConcatOpExpr) ast.Expr {
	var operands []ast.Expr
	var last ast.Expr
	for ; e != nil; e, _ = last.(*ast.StringConcatOpExpr) {
		operands, last = append(operands, e.Lhs), e.Rhs
	}
	operands = append(operands, single(last))
	r.list(operands)
	return callGlobal(concatName, operands...)
}

func (r *rewriter) constructor(e *ast.TableExpr) ast.Expr {
	if len(e.Fields) > maxFields {
		panic("constructor has too many items")
	}
	for _, field := range e.Fields {
		r.each(&field.Key, &field.Value)
		if field.Key == nil {
			continue
		}
		// gopher-lua would also append the result in {1, name = f()} to the array.
		field.Value = single(field.Value)
		if _, isName := field.Key.(*ast.StringExpr); !isName {
			field.Key = callGlobal(keyName, single(field.Key))
		}
	}
	checkConstructor(e.Fields)
	return callGlobal(tableName, e)
}

// checkConstructor rejects what gopher-lua would compile wrongly after it has flushed its items.
func checkConstructor(fields []*ast.Field) {
	items := 0
	for i, field := range fields {
		call, isCall := field.Value.(*ast.FuncCallExpr)
		_, isVararg := field.Value.(*ast.Comma3Expr)
		expands := i == len(fields)-1 && (isVararg || isCall && !call.AdjustRet)
		if items > 0 && items%lua.FieldsPerFlush == 0 && (field.Key != nil || expands) {
			panic("a key or a final call cannot follow a multiple of 50 items in a constructor: assign it afterwards")
		}
		if field.Key == nil {
			items++
		}
	}
}

// single makes an expression yield exactly one value, as parentheses do.
func single(expression ast.Expr) ast.Expr {
	switch e := expression.(type) {
	case *ast.FuncCallExpr:
		e.AdjustRet = true
	case *ast.Comma3Expr:
		e.AdjustRet = true
	}
	return expression
}

func callGlobal(name string, args ...ast.Expr) ast.Expr {
	call := &ast.FuncCallExpr{Func: &ast.IdentExpr{Value: name}, Args: args, AdjustRet: true}
	for _, node := range []ast.Expr{call, call.Func} {
		node.SetLine(args[0].Line())
		node.SetLastLine(args[0].Line())
	}
	return call
}

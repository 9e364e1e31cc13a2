package structure

import (
	"go/ast"
	"go/token"
	"go/types"
	"slices"
	"strings"
)

var statementRules = []rule{
	{
		name: "a statement does one thing",
		why: "a reader who scans the conditions misses work that stands in front of them. Before the semicolon of an if or a switch, " +
			"only declare a value that the statement uses, or store an error that it tests. Give everything else a line of its own.",
		check: inspectAll(crowdedStatements),
		sample: map[string]string{
			"a/a.go": source("func f() {",
				"if err := g(); err != nil {}",
				"if v, err = g(); err != nil {}",
				"if v, ok := m[k]; ok && v > 0 {}",
				"switch v := g(); {}",
				"a, b = b, a",
				"if seen[k] = true; ready {}",
				"if delete(m, k); len(m) == 0 {}",
				"if v := g(); ready {}",
				"if err = g(); ready {}",
				"switch n++; n {}",
				"a, b = 1, 2",
				"var c, d = 1, 2",
				"g(); h()",
				"}"),
		},
		want: []string{
			"a/a.go:10: does work before the condition",
			"a/a.go:11: does work before the condition",
			"a/a.go:12: does work before the condition",
			"a/a.go:13: does work before the condition",
			"a/a.go:14: assigns several values",
			"a/a.go:15: assigns several values",
			"a/a.go:16: has two statements on one line",
			"a/a.go:9: does work before the condition",
		},
	},
	{
		name: "cmp.Or does not run steps",
		why: "cmp.Or evaluates all of its arguments, although it reads as if it stopped at the first error. " +
			"Check each error with an if, or use errors.Join when all steps must run.",
		check: inspectAll(errorChoices),
		sample: map[string]string{
			"a/a.go": source(`import "cmp"`,
				`func a() string { return cmp.Or(name(), "default") }`,
				`func b() error { return cmp.Or(first(), second()) }`,
				`func c() { err := cmp.Or(first(), second()) }`,
				`func d() { use(cmp.Or(ctx.Err(), second())) }`),
		},
		want: []string{
			"a/a.go:5: cmp.Or chooses among errors", "a/a.go:6: cmp.Or chooses among errors", "a/a.go:7: cmp.Or chooses among errors",
		},
	},
}

// finding is a place in a file that breaks a rule.
type finding struct {
	at   token.Pos
	text string
}

// inspectAll turns a function that examines one syntax node into the check of a rule. It reports each finding once.
func inspectAll(examine func(*tree, ast.Node) []finding) func(*tree) []string {
	return func(tr *tree) []string {
		var out []string
		for _, f := range tr.files {
			for node := range ast.Preorder(f.ast) {
				for _, found := range examine(tr, node) {
					out = append(out, tr.at(found.at)+": "+found.text)
				}
			}
		}
		slices.Sort(out)
		return slices.Compact(out)
	}
}

func crowdedStatements(tr *tree, node ast.Node) []finding {
	const (
		hiddenWork    = "does work before the condition"
		severalValues = "assigns several values"
	)
	switch node := node.(type) {
	case *ast.IfStmt:
		if node.Init != nil && !preparesCondition(node.Init, node.Cond) {
			return []finding{{node.Pos(), hiddenWork}}
		}
	case *ast.SwitchStmt:
		assignment, assigns := node.Init.(*ast.AssignStmt)
		declares := assigns && assignment.Tok == token.DEFINE
		if node.Init != nil && !declares {
			return []finding{{node.Pos(), hiddenWork}}
		}
	case *ast.AssignStmt:
		if len(node.Rhs) > 1 && !isSwap(node) {
			return []finding{{node.Pos(), severalValues}}
		}
	case *ast.ValueSpec:
		if len(node.Values) > 1 {
			return []finding{{node.Pos(), severalValues}}
		}
	case *ast.BlockStmt:
		return sharedLines(tr, node.List)
	case *ast.CaseClause:
		return sharedLines(tr, node.Body)
	case *ast.CommClause:
		return sharedLines(tr, node.Body)
	}
	return nil
}

// preparesCondition reports whether init declares a value that the condition uses, or is the idiom "err = f(); err != nil".
func preparesCondition(init ast.Stmt, condition ast.Expr) bool {
	assignment, ok := init.(*ast.AssignStmt)
	if !ok {
		return false
	}
	if assignment.Tok != token.DEFINE {
		last := assignment.Lhs[len(assignment.Lhs)-1]
		return types.ExprString(last) == "err" && types.ExprString(condition) == "err != nil"
	}
	for node := range ast.Preorder(condition) {
		name, ok := node.(*ast.Ident)
		if ok && slices.ContainsFunc(assignment.Lhs, func(declared ast.Expr) bool { return lastName(declared) == name.Name }) {
			return true
		}
	}
	return false
}

func isSwap(assignment *ast.AssignStmt) bool {
	same := func(a, b ast.Expr) bool { return types.ExprString(a) == types.ExprString(b) }
	return len(assignment.Lhs) == 2 && same(assignment.Lhs[0], assignment.Rhs[1]) && same(assignment.Lhs[1], assignment.Rhs[0])
}

func sharedLines(tr *tree, statements []ast.Stmt) []finding {
	var found []finding
	for i := 1; i < len(statements); i++ {
		previousLine := tr.fset.Position(statements[i-1].End()).Line
		if tr.fset.Position(statements[i].Pos()).Line == previousLine {
			found = append(found, finding{statements[i].Pos(), "has two statements on one line"})
		}
	}
	return found
}

// errorChoices finds the calls of cmp.Or that yield an error. The rules have no types, so it recognizes an error by
// the name of an argument, by the name of the variable that gets the result, or by the result type of the function.
func errorChoices(_ *tree, node ast.Node) []finding {
	var errorValues []ast.Expr
	switch node := node.(type) {
	case *ast.CallExpr:
		if slices.ContainsFunc(node.Args, isNamedLikeError) {
			errorValues = []ast.Expr{node}
		}
	case *ast.AssignStmt:
		if isNamedLikeError(node.Lhs[0]) {
			errorValues = node.Rhs
		}
	case *ast.FuncDecl:
		errorValues = returnedErrors(node.Type, node.Body)
	case *ast.FuncLit:
		errorValues = returnedErrors(node.Type, node.Body)
	}
	var found []finding
	for _, value := range errorValues {
		if call, ok := value.(*ast.CallExpr); ok && types.ExprString(call.Fun) == "cmp.Or" {
			found = append(found, finding{call.Pos(), "cmp.Or chooses among errors"})
		}
	}
	return found
}

// isNamedLikeError leaves out names that end in "Error", because those are usually strings, such as the result of err.Error().
func isNamedLikeError(e ast.Expr) bool {
	name := lastName(e)
	return name == "err" || strings.HasSuffix(name, "Err")
}

// returnedErrors returns the last value of each return statement, if the function's last result is an error.
func returnedErrors(signature *ast.FuncType, body *ast.BlockStmt) []ast.Expr {
	if body == nil || signature.Results.NumFields() == 0 {
		return nil
	}
	results := signature.Results.List
	if types.ExprString(results[len(results)-1].Type) != "error" {
		return nil
	}
	var values []ast.Expr
	ast.Inspect(body, func(node ast.Node) bool {
		if statement, ok := node.(*ast.ReturnStmt); ok && len(statement.Results) > 0 {
			values = append(values, statement.Results[len(statement.Results)-1])
		}
		_, isClosure := node.(*ast.FuncLit)
		return !isClosure
	})
	return values
}

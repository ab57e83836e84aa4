package lint

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"slices"
)

// CompressedHeaders finds if and switch statements whose init statement assigns nothing that a condition reads:
//
//	if allowed = true; s.Effect == "Deny" {
//
// Readers take such a statement for part of the condition and miss that it always runs. The check is syntactic, so
// it also covers the files of other platforms. Generated files are exempt.
func CompressedHeaders(pkgs []*Package) ([]Finding, error) {
	var found []Finding
	for _, p := range pkgs {
		names, err := filepath.Glob(filepath.Join(p.Dir, "*.go"))
		if err != nil {
			return nil, err
		}
		for _, name := range names {
			fset := token.NewFileSet()
			file, err := parser.ParseFile(fset, name, nil, parser.ParseComments|parser.SkipObjectResolution)
			if err != nil {
				return nil, err
			}
			if ast.IsGenerated(file) {
				continue
			}
			for n := range ast.Preorder(file) {
				if init := unreadInit(n); init != nil {
					found = append(found, Finding{
						fset.Position(init.Pos()).String(),
						"the condition does not read this statement's result; put the statement on its own line",
					})
				}
			}
		}
	}
	return found, nil
}

// unreadInit returns the init statement of n if no condition reads what it assigns, and nil otherwise.
func unreadInit(n ast.Node) ast.Stmt {
	init, conditions := splitHeader(n)
	var targets []ast.Expr
	switch s := init.(type) {
	case *ast.AssignStmt:
		targets = s.Lhs
	case *ast.IncDecStmt:
		targets = []ast.Expr{s.X}
	}
	for _, target := range targets {
		text := types.ExprString(target)
		if slices.ContainsFunc(conditions, func(c ast.Node) bool { return containsExpr(c, text) }) {
			return nil
		}
	}
	return init
}

// splitHeader returns the init statement of an if or switch statement, and everything that selects a branch: the
// conditions of the else-if chain, or the tag and the cases.
func splitHeader(n ast.Node) (init ast.Stmt, conditions []ast.Node) {
	switch s := n.(type) {
	case *ast.IfStmt:
		for branch := s; branch != nil; branch, _ = branch.Else.(*ast.IfStmt) {
			conditions = append(conditions, branch.Cond)
		}
		return s.Init, conditions
	case *ast.SwitchStmt:
		if s.Tag != nil {
			conditions = append(conditions, s.Tag)
		}
		for _, clause := range s.Body.List {
			for _, e := range clause.(*ast.CaseClause).List {
				conditions = append(conditions, e)
			}
		}
		return s.Init, conditions
	case *ast.TypeSwitchStmt:
		return s.Init, []ast.Node{s.Assign}
	}
	return nil, nil
}

// containsExpr reports whether n contains an expression with the given source text.
func containsExpr(n ast.Node, text string) (found bool) {
	ast.Inspect(n, func(n ast.Node) bool {
		if e, ok := n.(ast.Expr); ok && types.ExprString(e) == text {
			found = true
		}
		if s, ok := n.(*ast.SelectorExpr); ok { // the field in a.x is not the variable x
			found = found || containsExpr(s.X, text)
			return false
		}
		return !found
	})
	return found
}

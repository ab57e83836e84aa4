package lint

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"slices"
	"strings"
	"unicode/utf8"
)

const (
	// MaxColumns is the width of a line, where a tab has four columns.
	MaxColumns = 120
	// longLiteral is the minimum length of a string literal that exempts its line from MaxColumns, because splitting a
	// document or a query would make it harder to read and to search for.
	longLiteral = 60
)

// LongLines finds lines that are wider than MaxColumns. Directives, preformatted comments and lines with a long string
// may be wider.
func LongLines(pkgs []*Package) ([]Finding, error) {
	var found []Finding
	for _, p := range pkgs {
		for _, name := range slices.Concat(p.Sources(), p.Tests()) {
			src, err := os.ReadFile(name)
			if err != nil {
				return nil, err
			}
			long, err := longLines(name, src)
			if err != nil {
				return nil, err
			}
			found = append(found, long...)
		}
	}
	return found, nil
}

func longLines(name string, src []byte) (found []Finding, err error) {
	fset := token.NewFileSet()
	file, err := parser.ParseFile(fset, name, src, parser.ParseComments|parser.SkipObjectResolution)
	if err != nil || ast.IsGenerated(file) {
		return nil, err
	}
	exempt := map[int]bool{}
	for n := range ast.Preorder(file) {
		if s, ok := n.(*ast.BasicLit); ok && len(s.Value) >= longLiteral {
			for line := fset.Position(s.Pos()).Line; line <= fset.Position(s.End()).Line; line++ {
				exempt[line] = true
			}
		}
	}
	for i, line := range strings.Split(string(src), "\n") {
		code := strings.TrimLeft(line, "\t")
		columns := utf8.RuneCountInString(line) + 3*strings.Count(line, "\t")
		if columns > MaxColumns && !exempt[i+1] && !strings.HasPrefix(code, "//go:") &&
			!strings.HasPrefix(code, "//\t") {
			found = append(found, Finding{
				fmt.Sprintf("%s:%d", name, i+1), fmt.Sprintf("has %d columns, more than %d", columns, MaxColumns),
			})
		}
	}
	return found, nil
}

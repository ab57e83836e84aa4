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
	// longLiteral is the length from which a string may pass MaxColumns, because dividing a document or a query would
	// make it harder to read and to search for.
	longLiteral = 60
	// MaxMethods is the number of methods of a type, including promoted ones.
	MaxMethods = 120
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

// LargeTypes finds types with more than MaxMethods methods. It counts the methods of the module's embedded types too.
func LargeTypes(pkgs []*Package) ([]Finding, error) {
	methods, embedded := map[string]int{}, map[string][]string{} // by "import/path.Type"
	for _, p := range pkgs {
		for _, name := range p.Sources() {
			file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
			if err != nil {
				return nil, err
			}
			for n := range ast.Preorder(file) {
				switch n := n.(type) {
				case *ast.FuncDecl:
					if n.Recv != nil {
						methods[typeName(p, file, n.Recv.List[0].Type)]++
					}
				case *ast.TypeSpec:
					if s, ok := n.Type.(*ast.StructType); ok {
						outer := typeName(p, file, n.Name)
						methods[outer] += 0 // a type without methods of its own is checked too
						for _, f := range s.Fields.List {
							if f.Names == nil {
								embedded[outer] = append(embedded[outer], typeName(p, file, f.Type))
							}
						}
					}
				}
			}
		}
	}
	var found []Finding
	for name := range methods {
		all, n := []string{name}, 0
		for i := 0; i < len(all); i++ {
			n += methods[all[i]]
			for _, inner := range embedded[all[i]] {
				if !slices.Contains(all, inner) {
					all = append(all, inner)
				}
			}
		}
		if n > MaxMethods {
			found = append(found, Finding{name, fmt.Sprintf("has %d methods, more than %d", n, MaxMethods)})
		}
	}
	return found, nil
}

// typeName returns "import/path.Type" for the type of a receiver or of an embedded field in a file of p.
func typeName(p *Package, file *ast.File, e ast.Expr) string {
	switch e := e.(type) {
	case *ast.StarExpr:
		return typeName(p, file, e.X)
	case *ast.IndexExpr:
		return typeName(p, file, e.X)
	case *ast.IndexListExpr:
		return typeName(p, file, e.X)
	case *ast.SelectorExpr:
		for _, imp := range file.Imports {
			path := strings.Trim(imp.Path.Value, `"`)
			if pkg := fmt.Sprint(e.X); imp.Name.String() == pkg || imp.Name == nil && strings.HasSuffix(path, "/"+pkg) {
				return path + "." + e.Sel.Name
			}
		}
	}
	return fmt.Sprint(p.ImportPath, ".", e)
}

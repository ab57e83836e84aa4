package lint

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"slices"
	"strings"
)

// MaxMethods is the number of methods of a type, including promoted ones.
const MaxMethods = 120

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

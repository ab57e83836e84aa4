package tier

import (
	"fmt"
	"go/ast"
	"go/build/constraint"
	"go/parser"
	"go/token"
	"io/fs"
	"path"
	"regexp"
	"strings"
)

// NoTier is the tag of a test that no tier builds.
const NoTier = "none"

// Test is a test function or a fuzz target.
type Test struct {
	Package          string // import path relative to the module
	File, Name       string
	Tag              string // tag of the first tier that builds the file, or NoTier
	StartsGoroutines bool   // the function itself contains a go statement or calls a Go method
}

// Find returns the tests of the module in fsys, whatever their build tags are.
func Find(fsys fs.FS) ([]Test, error) {
	var tests []Test
	err := fs.WalkDir(fsys, ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case name != "." && d != nil && d.IsDir() && (err != nil || ignored(fsys, name)):
			return fs.SkipDir // this includes data directories of servers run by another user
		case err != nil || !strings.HasSuffix(name, "_test.go"):
			return err
		}
		found, err := testsOf(fsys, name)
		tests = append(tests, found...)
		return err
	})
	return tests, err
}

// ignored reports whether the pattern ./... leaves a directory out.
func ignored(fsys fs.FS, dir string) bool {
	_, err := fs.Stat(fsys, path.Join(dir, "go.mod"))
	base := path.Base(dir)
	// A directory with a go.mod is another module.
	return err == nil || base == "testdata" || base[0] == '.' || base[0] == '_'
}

var testName = regexp.MustCompile(`^(Test|Fuzz)($|\P{Ll})`)

func testsOf(fsys fs.FS, name string) ([]Test, error) {
	src, err := fs.ReadFile(fsys, name)
	if err != nil {
		return nil, err
	}
	file, err := parser.ParseFile(token.NewFileSet(), name, src, parser.ParseComments|parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	tag, err := tagOf(file)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	var tests []Test
	for _, d := range file.Decls {
		if f, ok := d.(*ast.FuncDecl); ok && f.Recv == nil && testName.MatchString(f.Name.Name) &&
			f.Name.Name != "TestMain" {
			tests = append(tests, Test{path.Dir(name), name, f.Name.Name, tag, startsGoroutines(f)})
		}
	}
	return tests, nil
}

// tagOf returns the tag of the first tier that builds a file on linux/amd64.
func tagOf(file *ast.File) (string, error) {
	for _, group := range file.Comments {
		for _, c := range group.List {
			if c.Pos() > file.Package || !constraint.IsGoBuild(c.Text) {
				continue
			}
			expr, err := constraint.Parse(c.Text)
			if err != nil {
				return "", err
			}
			for _, t := range All() {
				if expr.Eval(func(tag string) bool {
					return tag == t.Tag || tag == "linux" || tag == "unix" || tag == "amd64"
				}) {
					return t.Tag, nil
				}
			}
			return NoTier, nil
		}
	}
	// A file without a build constraint belongs to the default tier, whose tag is empty.
	return "", nil
}

func startsGoroutines(f *ast.FuncDecl) (found bool) {
	ast.Inspect(f, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.GoStmt:
			found = true
		case *ast.SelectorExpr:
			found = found || n.Sel.Name == "Go"
		}
		return !found
	})
	return found
}

package lint

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

// checkedPackages is a types.Importer.
type checkedPackages map[string]*types.Package

func (all checkedPackages) Import(path string) (*types.Package, error) {
	if p := cmp.Or(all[path], all["vendor/"+path]); p != nil {
		return p, nil
	}
	return nil, errors.New("no such package")
}

// The test runs the compiler's type checker on the program and its libraries, which takes seconds. Generating the code
// would take minutes, and is left to "make dist".
func TestProgramCompilesForMacOS(t *testing.T) {
	t.Parallel()
	list := exec.Command("go", "list", "-buildvcs=false", "-deps", "-json=ImportPath,Dir,GoFiles,Standard",
		Module+"/cmd/aureole")
	list.Env, list.Stderr = append(os.Environ(), "GOOS=darwin", "GOARCH=arm64", "CGO_ENABLED=0"), os.Stderr
	all, positions := checkedPackages{"unsafe": types.Unsafe}, token.NewFileSet()
	for d := json.NewDecoder(bytes.NewReader(testutil.MustGet(list.Output())(t))); d.More(); {
		var p struct {
			ImportPath, Dir string
			GoFiles         []string
			Standard        bool
		}
		testutil.Must(t, d.Decode(&p))
		if p.ImportPath == "unsafe" {
			continue
		}
		var files []*ast.File
		for _, name := range p.GoFiles {
			file, err := parser.ParseFile(positions, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
			testutil.Must(t, err)
			files = append(files, file)
		}
		checker := types.Config{Importer: all, IgnoreFuncBodies: p.Standard}
		checked, err := checker.Check(p.ImportPath, positions, files, nil)
		all[p.ImportPath] = checked
		if err != nil {
			t.Fatalf("for macOS: %v; use package platform, or give a file for hosts the build tag linux", err)
		}
	}
}

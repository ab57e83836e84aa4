// Package lint checks the house rules of the repository that a program can check: allowed imports, comments of
// packages, the length of files, names, and constructs that must not be used. Its tests check the whole module.
//
// The checks are functions that take packages or files and return findings. So tests can also show that they find
// errors.
package lint

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/aureole-cloud/aureole/integration/tier"
)

// Module is the path of the module.
const Module = "github.com/aureole-cloud/aureole"

// Package has fields of the output of "go list -json".
type Package struct {
	ImportPath   string
	Name         string
	Dir          string
	Doc          string
	GoFiles      []string
	CgoFiles     []string
	TestGoFiles  []string
	XTestGoFiles []string
	Imports      []string
	TestImports  []string
	XTestImports []string
}

// Path returns the import path relative to the module: "storage/kv".
func (p *Package) Path() string {
	return strings.TrimPrefix(strings.TrimPrefix(p.ImportPath, Module), "/")
}

// Sources returns the paths of the package's files without tests.
func (p *Package) Sources() []string { return join(p.Dir, p.GoFiles, p.CgoFiles) }

// Tests returns the paths of the package's test files.
func (p *Package) Tests() []string { return join(p.Dir, p.TestGoFiles, p.XTestGoFiles) }

func join(dir string, lists ...[]string) []string {
	var all []string
	for _, l := range lists {
		for _, f := range l {
			all = append(all, filepath.Join(dir, f))
		}
	}
	return all
}

// Finding is a violation of a rule.
type Finding struct {
	Where string
	What  string
}

func (f Finding) String() string { return f.Where + ": " + f.What }

// Load returns the packages of the module in the directory root, with the files of all test tiers.
func Load(root string) ([]*Package, error) {
	cmd := exec.Command("go", "list", "-e", "-tags", tier.Tags(),
		"-json=ImportPath,Name,Dir,Doc,GoFiles,CgoFiles,TestGoFiles,XTestGoFiles,Imports,TestImports,XTestImports",
		"./...")
	cmd.Dir = root
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w: %s", err, stderr.String())
	}
	var pkgs []*Package
	for d := json.NewDecoder(bytes.NewReader(out)); d.More(); {
		p := new(Package)
		if err := d.Decode(p); err != nil {
			return nil, fmt.Errorf("go list: %w", err)
		}
		pkgs = append(pkgs, p)
	}
	return pkgs, nil
}

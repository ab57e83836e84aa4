package lint

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestLinesAreShort(t *testing.T) { report(t, testutil.MustGet(LongLines(load(t)))(t)) }

func TestTypesOfCoreAreSmall(t *testing.T) {
	core := slices.DeleteFunc(slices.Clone(load(t)), func(p *Package) bool {
		return !strings.HasPrefix(p.Path(), "core/")
	})
	report(t, testutil.MustGet(LargeTypes(core))(t))
}

// The checks must be able to fail.
func TestLongLinesFindsBreaches(t *testing.T) {
	for line, want := range map[string]int{
		"// " + strings.Repeat("x", 117):             0,
		"// " + strings.Repeat("x", 118):             1,
		"\t// " + strings.Repeat("x", 114):           1,
		"var x = 1" + strings.Repeat(" + 1", 30):     1,
		`var x = "` + strings.Repeat("x", 120) + `"`: 0,
	} {
		if got := testutil.MustGet(longLines("p.go", []byte("package p\n"+line)))(t); len(got) != want {
			t.Errorf("the line %q: got the findings %v, want %d", line, got, want)
		}
	}
}

func TestLargeTypesCountsPromotedMethods(t *testing.T) {
	dir, inner := t.TempDir(), "package inner\ntype Full struct{}\n"
	for i := range MaxMethods {
		inner += fmt.Sprintf("func (*Full) M%d() {}\n", i)
	}
	outer := "package outer\nimport \"m/inner\"\ntype Large struct{ *inner.Full }\nfunc (Large) N() {}\n" +
		"type Small struct{ f inner.Full }\nfunc (Small) N() {}\n"
	var pkgs []*Package
	for name, src := range map[string]string{"inner": inner, "outer": outer} {
		testutil.Must(t, os.WriteFile(filepath.Join(dir, name+".go"), []byte(src), 0o600))
		pkgs = append(pkgs, &Package{ImportPath: "m/" + name, Dir: dir, GoFiles: []string{name + ".go"}})
	}
	if got := testutil.MustGet(LargeTypes(pkgs))(t); len(got) != 1 || got[0].Where != "m/outer.Large" {
		t.Errorf("got the findings %v, want one for m/outer.Large", got)
	}
}

package lint

import (
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestLinesAreShort(t *testing.T) { report(t, testutil.MustGet(LongLines(load(t)))(t)) }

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

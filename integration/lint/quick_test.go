package lint

import (
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

// A single AWS SDK can take longer to compile than all scenarios take to run.
func TestQuickTestNeedsOnlyTheLibrariesOfTheBinary(t *testing.T) {
	libraries := func(args ...string) []string {
		const format = "{{if and .Module (not .Module.Main)}}{{.ImportPath}}{{end}}"
		list := exec.Command("go", append([]string{"list", "-deps", "-f", format}, args...)...)
		return strings.Fields(string(testutil.MustGet(list.Output())(t)))
	}
	inBinary := libraries("../../cmd/aureole")
	for _, library := range libraries("-test", "../quick") {
		if !slices.Contains(inBinary, library) {
			t.Errorf("integration/quick depends on %s, but the binary does not; use integration/tenant", library)
		}
	}
}

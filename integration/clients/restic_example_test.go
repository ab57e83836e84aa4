//go:build long

package clients

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestResticExample(t *testing.T) {
	dir := t.TempDir()
	for name, tool := range map[string]string{"aws": "aws1", "restic": "restic"} {
		testutil.Must(t, os.Symlink(harness.Tool(t, tool), filepath.Join(dir, name)))
	}
	out := harness.Run(t, harness.Command{
		Path: testutil.MustGet(harness.Build())(t), Args: []string{"exec", "--", "./backup.sh"},
		Dir: "../../examples/restic", Env: []string{"PATH=" + dir + ":" + os.Getenv("PATH")},
	})
	for _, want := range []string{"processed 2 files", "equal the originals", "cannot create another bucket"} {
		if !strings.Contains(out, want) {
			t.Errorf("the output of the example lacks %q:\n%s", want, out)
		}
	}
}

//go:build system

package backup

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// Root may back up a running server of another user. In the directory of a stopped server, root would leave files that
// the server cannot link into its snapshots, so later backups would lack the data in those files.
func TestStoppedServerOfAnotherUserIsRefused(t *testing.T) {
	s := harness.Start(t, harness.Options{Standalone: true})
	const user = 65534
	place := filepath.Join(t.TempDir(), "backups")
	testutil.MustGet(aureole(t, nil, "backup", place, "--data", s.Data[0], "--keys", "none"))(t)
	testutil.Must(t, s.Stop(t.Context()))
	names := func() (all []string) {
		testutil.Must(t, filepath.WalkDir(s.Data[0], func(path string, e fs.DirEntry, err error) error {
			all = append(all, path)
			return errors.Join(err, os.Lchown(path, user, user))
		}))
		return all
	}
	before := names()
	for _, args := range [][]string{{"backup", place, "--data", s.Data[0], "--keys", "none"}, {"repair", s.Data[0]}} {
		if out, err := aureole(t, nil, args...); err == nil || !strings.Contains(out, "belongs to user 65534") ||
			!strings.Contains(out, "run it as the user that owns the directory") {
			t.Errorf("aureole %s: error %v, output %q; want a refusal that names the owner", args[0], err, out)
		}
	}
	if after := names(); !slices.Equal(after, before) {
		t.Errorf("files are %q, were %q", after, before)
	}
	testutil.Must(t, s.Start())
}

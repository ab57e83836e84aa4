package cli

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestOnlyPrivateDirectoriesOfKilledServersAreRemoved(t *testing.T) {
	for mode, stays := range map[os.FileMode]bool{0o700: false, 0o710: false, 0o770: true, 0o707: true} {
		parent := t.TempDir()
		left := filepath.Join(parent, ephemeralPrefix+"left")
		testutil.Must(t, os.Mkdir(left, 0o700))
		testutil.Must(t, os.Chmod(left, mode))
		testutil.Must(t, os.Chtimes(left, time.Time{}, time.Now().Add(-time.Hour)))
		_, remove, err := ephemeralDir(parent)
		testutil.Must(t, err)
		testutil.Must(t, remove())
		if _, err := os.Stat(left); (err == nil) != stays {
			t.Errorf("Stat of a directory with the mode %v returned %v, want stays = %t", mode, err, stays)
		}
	}
}

package harness

import (
	"os"
	"os/exec"
	"testing"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

// UseShiftedClocks makes the test's servers run a binary that is built with testdata/clock. Each server takes the
// offsets of its clocks from the file that its variable TEST_CLOCK names.
func UseShiftedClocks(t *testing.T) {
	dir := t.TempDir()
	testutil.Must(t, os.WriteFile(dir+"/clock.go", []byte(`package main
		import ("os"; "github.com/aureole-cloud/aureole/integration/harness/testdata/clock")
		var _ = clock.Follow(os.Getenv("TEST_CLOCK"))`), 0o600))
	// A build overlay adds that file to cmd/aureole. TEST_MUTANT may hold further overlay entries, for mutation tests.
	cmd := exec.Command("sh", "-ec", `echo "{\"Replace\": {${TEST_MUTANT:+$TEST_MUTANT,} \"cmd/aureole/clock.go\": \"$0/clock.go\"}}" >"$0/overlay.json"
		CGO_ENABLED=0 go build -trimpath -overlay "$0/overlay.json" -ldflags '-s -checklinkname=0' -o "$0/aureole" ./cmd/aureole`, dir)
	cmd.Dir = testutil.MustGet(Root())(t)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("build a server with shifted clocks: %v: %s", err, out)
	}
	t.Setenv("AUREOLE_TEST_BINARY", dir+"/aureole")
}

package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

// The action graph is not a documented format, so the test uses the real go command.
func TestCPUTimeIsSplitIntoCompilingLinkingAndRunning(t *testing.T) {
	file := filepath.Join(t.TempDir(), "a_test.go")
	source := fmt.Appendf(nil, "package a\nconst notInTheBuildCache = %q\n", file)
	testutil.Must(t, os.WriteFile(file, source, 0o644))
	var out strings.Builder
	r := newReport(&out, false)
	testutil.Must(t, r.runGoTest(exec.Command("go", "test", "-json", "-vet=off", "-count=1", file)))
	if r.cpu.compiling <= 0 || r.cpu.linking <= 0 || r.cpu.running() <= 0 {
		t.Errorf("the CPU time is %+v, want some in each phase\n%s", r.cpu, &out)
	}
}

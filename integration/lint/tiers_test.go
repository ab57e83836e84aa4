package lint

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/integration/tier"
)

func TestEveryTestBelongsToATarget(t *testing.T) {
	tests := testutil.MustGet(tier.Find(os.DirFS(root)))(t)
	if len(tests) < 500 {
		t.Fatalf("found %d tests, want at least 500", len(tests))
	}
	report(t, Targets(tests, makefiles(t)))
}

func TestTargetsFindsTestsThatNeverRun(t *testing.T) {
	const makefile = "test: build\n\t$(RUNTESTS) test $(TESTFLAGS)\n\nlong/warm:\n\t$(GO) test -tags long,warm -run " +
		"'TestWarm' ./a\n"
	for test, want := range map[tier.Test]int{
		{Package: "a", Name: "TestPlain"}:                  0,
		{Package: "a", Name: "TestWarmUp", Tag: "warm"}:    0,
		{Package: "a", Name: "TestCold", Tag: "warm"}:      1,
		{Package: "b", Name: "TestWarmUp", Tag: "warm"}:    1,
		{Package: "a", Name: "TestRoot", Tag: "system"}:    1,
		{Package: "a", Name: "TestTypo", Tag: tier.NoTier}: 1,
	} {
		if found := Targets([]tier.Test{test}, makefile); len(found) != want {
			t.Errorf("%+v has the findings %v, want %d", test, found, want)
		}
	}
}

func makefiles(t *testing.T) string {
	return read(t, filepath.Join(root, "Makefile")) + read(t, filepath.Join(root, "integration/long.mk"))
}

func TestGateRunsEveryTestTarget(t *testing.T) { report(t, Suites(tier.Suites(), makefiles(t))) }

func TestSuitesFindsWhatTheGateWouldMiss(t *testing.T) {
	for suite, want := range map[tier.Suite]int{
		{Name: "long/a", Minutes: 90}:                          0,
		{Name: "long/a", Minutes: 91}:                          1,
		{Name: "long/a"}:                                       1,
		{Name: "long/a", Minutes: 91, Traits: tier.SearchOnly}: 1,
		{Name: "long/typo", Minutes: 1}:                        2,
	} {
		suite.Cores, suite.GiB = 1, 1
		if found := Suites([]tier.Suite{suite}, "long/a: build\n\ttrue\n"); len(found) != want {
			t.Errorf("%+v has the findings %v, want %d", suite, found, want)
		}
	}
}

// A mutant is a sed script, which stops matching when the code is edited. This test finds that without a build.
func TestEveryMutantStillApplies(t *testing.T) {
	scripts := regexp.MustCompile(`\S*mutants\.sh`).FindAllString(makefiles(t), -1)
	if len(scripts) < 4 {
		t.Fatalf("found the mutant scripts %v, want at least 4", scripts)
	}
	for _, script := range scripts {
		if !strings.Contains(read(t, filepath.Join(root, script)), ". integration/mutate.sh") {
			t.Fatalf("%s must apply its mutants with integration/mutate.sh", script)
		}
		cmd := exec.Command("sh", script, "--check")
		cmd.Dir = root
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%s --check: %v\n%s", script, err, out)
		}
	}
}

package lint

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/integration/tier"
)

func TestEveryTestBelongsToATarget(t *testing.T) {
	tests := testutil.MustGet(tier.Find(os.DirFS(root)))(t)
	if len(tests) < 500 {
		t.Fatalf("found %d tests, want at least 500", len(tests))
	}
	report(t,
		Targets(tests, read(t, filepath.Join(root, "Makefile"))+read(t, filepath.Join(root, "integration/long.mk"))))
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

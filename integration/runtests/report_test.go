package main

import (
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/integration/tier"
)

const events = `{"ImportPath":"d","Action":"build-output","Output":"d.go:1: undefined: x\n"}
{"Action":"output","Package":"a","Test":"TestGood","Output":"log of a passed test\n"}
{"Action":"pass","Package":"a","Test":"TestGood","Elapsed":2}
{"Action":"output","Package":"a","Output":"ok  \ta\t2.0s\n"}
{"Action":"pass","Package":"a","Elapsed":2}
{"Action":"output","Package":"b","Test":"TestBad/sub","Output":"got 1, want 2\n"}
{"Action":"fail","Package":"b","Test":"TestBad/sub"}
{"Action":"fail","Package":"b","Test":"TestBad","Elapsed":7}
{"Action":"fail","Package":"b","Elapsed":7}
{"Action":"output","Package":"c","Test":"TestHangs","Output":"panic: test timed out\n"}
{"Action":"fail","Package":"c"}
{"Action":"fail","Package":"d"}
`

func TestReportShowsEveryKindOfFailure(t *testing.T) {
	var out strings.Builder
	r := newReport(&out, false)
	r.read(strings.NewReader(events))
	r.run(exec.Command("go", "env", "-no-such-flag"))
	r.summarize(tier.All()[0], 0)
	for _, want := range []string{
		"undefined: x", "ok  \ta\t", "got 1, want 2", "panic: test timed out", "make test-system",
		"Slowest tests:\n     7.0 s  b TestBad\n", "Failed:\n  b TestBad\n  c\n  d\n  go env", "\n1 passed, 4 failed\n",
	} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("the report lacks %q:\n%s", want, &out)
		}
	}
	if strings.Contains(out.String(), "log of a passed test") {
		t.Errorf("the report has the log of a passed test:\n%s", &out)
	}
}

func TestStepNamesItsTestsAndRefusesToRunNone(t *testing.T) {
	tests := []tier.Test{{Package: "a", Name: "TestA"}, {Package: "b", Name: "TestB", Tag: "system"}}
	system := func(t tier.Test) bool { return t.Tag == "system" }
	got, err := selectTests(tier.Step{Packages: []string{"..."}, Only: system}, tests)
	if want := []string{"-run=^(TestB)$", "./b"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("the system tests are selected by %q (error %v), want %q", got, err, want)
	}
	tree := []tier.Test{{Package: "a"}, {Package: "a/b"}, {Package: "ab"}}
	got, err = selectTests(tier.Step{Packages: []string{"..."}, Except: []string{"a/..."}}, tree)
	if want := []string{"./ab"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("all packages except a/... are %q (error %v), want %q", got, err, want)
	}
	if got, err := selectTests(tier.Step{Packages: []string{"a", "renamed"}}, tests); err == nil {
		t.Errorf("a step with a package that does not exist runs %q, want an error", got)
	}
}

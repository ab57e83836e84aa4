package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/integration/tier"
)

// SHARED is a directory outside the worktrees.
const makefile = `
code pages:
	test -z "$(KILLS)" && grep good code.go
flaky:
	@test -e $(SHARED)/tried || { touch $(SHARED)/tried; echo first failure; false; }
send:
	echo hello >$(SHARED)/pipe
receive:
	grep hello $(SHARED)/pipe
hang:
	(trap '' INT QUIT TERM; exec sleep 3600 >$(SHARED)/pipe) & exec sleep 3600
third-fails:
	echo $$AUREOLE_TEST_SEED >>$(SHARED)/seeds; test $$AUREOLE_TEST_SEED != "$$(sed -n 3p $(SHARED)/seeds)"
`

// fixture is a runner on a small repository, with the real git and make.
type fixture struct {
	*runner
	t      *testing.T
	shared string
	output strings.Builder
}

func newFixture(t *testing.T) *fixture {
	f := &fixture{t: t, shared: t.TempDir()}
	f.runner = &runner{
		source: &source{repository: t.TempDir()}, dir: t.TempDir(), limit: time.Hour, out: &f.output,
	}
	t.Setenv("SHARED", f.shared)
	t.Setenv("GIT_CONFIG_GLOBAL", os.DevNull)
	testutil.Must(t, syscall.Mkfifo(filepath.Join(f.shared, "pipe"), 0o600))
	testutil.MustGet(f.source.git("init"))(t)
	f.write("Makefile", makefile)
	f.commit("code.go", "good")
	return f
}

func (f *fixture) write(name, text string) {
	testutil.Must(f.t, os.WriteFile(filepath.Join(f.source.repository, name), []byte(text), 0o644))
}

func (f *fixture) commit(name, text string) {
	f.write(name, text)
	testutil.MustGet(f.source.git("add", "."))(f.t)
	testutil.MustGet(f.source.git("-c", "user.name=a", "-c", "user.email=a@example.org", "commit", "-m", name))(f.t)
	f.source = testutil.MustGet(openSource(f.source.repository, "HEAD"))(f.t)
}

// wantGate runs the gate, and checks its verdict and the attempts that it has added to the record.
func (f *fixture) wantGate(ctx context.Context, pass bool, want string, suites ...tier.Suite) {
	f.t.Helper()
	before := len(testutil.MustGet(f.gateRecord().read())(f.t))
	f.output.Reset()
	err := f.gate(ctx, suites)
	var added []string
	for _, a := range testutil.MustGet(f.gateRecord().read())(f.t)[before:] {
		added = append(added, fmt.Sprint(a.Suite, " ", a.Result))
	}
	if got := strings.Join(added, ", "); got != want || (err == nil) != pass {
		f.t.Fatalf("the gate recorded %q and returned %v, want %q and success %t\n%s", got, err, want, pass, &f.output)
	}
}

func TestGateRerunsOnlySuitesWhoseInputsHaveChanged(t *testing.T) {
	f := newFixture(t)
	suites := []tier.Suite{{Name: "code", Cores: 1}, {Name: "pages", Cores: 1, Traits: tier.Docs}}
	f.wantGate(t.Context(), true, "code passed, pages passed", suites...)
	f.wantGate(t.Context(), true, "", suites...)
	f.commit("README.md", "edited")
	f.wantGate(t.Context(), true, "pages passed", suites...)
	f.commit("code.go", "bad")
	f.wantGate(t.Context(), false, "code FAILED, pages FAILED", suites...)
}

func TestGateIgnoresTheWorkingTreeAndTheCallersVariables(t *testing.T) {
	f := newFixture(t)
	f.write("code.go", "bad")
	t.Setenv("MAKEFLAGS", " -- KILLS=1")
	t.Setenv("KILLS", "1")
	f.wantGate(t.Context(), true, "code passed", tier.Suite{Name: "code"})
}

func TestFailureStaysOnRecordAfterAPass(t *testing.T) {
	f := newFixture(t)
	f.wantGate(t.Context(), false, "flaky FAILED", tier.Suite{Name: "flaky"})
	f.wantGate(t.Context(), true, "flaky passed", tier.Suite{Name: "flaky"})
	first := testutil.MustGet(f.gateRecord().read())(t)[0]
	for _, want := range []string{"passed at the second try", first.Log} {
		if !strings.Contains(f.output.String(), want) {
			t.Errorf("the summary lacks %q:\n%s", want, &f.output)
		}
	}
	if log := testutil.MustGet(os.ReadFile(first.Log))(t); !strings.Contains(string(log), "first failure") {
		t.Errorf("the log of the first attempt is %q, want its failure", log)
	}
	if trees := testutil.MustGet(os.ReadDir(filepath.Join(f.dir, "worktrees")))(t); len(trees) != 1 {
		t.Errorf("the worktrees are %v, want only that of the failure", trees)
	}
}

func TestSuitesRunSideBySide(t *testing.T) { // neither suite can finish without the other
	f := newFixture(t)
	f.machine.cores = 2
	testutil.Must(t, f.gate(t.Context(), []tier.Suite{{Name: "send", Cores: 1}, {Name: "receive", Cores: 1}}))
}

func TestInterruptStopsAllProcessesAndStartsNoSuite(t *testing.T) {
	f := newFixture(t)
	ctx, interrupt := context.WithCancel(t.Context())
	exited := make(chan error, 1)
	go func() {
		pipe, err := os.Open(filepath.Join(f.shared, "pipe")) // waits for the process that ignores signals
		if _, err := f.lock(); err == nil {
			t.Error("a second runner got the lock")
		}
		interrupt()
		if err == nil {
			defer pipe.Close()
			_, err = io.ReadAll(pipe) // waits until that process has exited
		}
		exited <- err
	}()
	f.wantGate(ctx, false, "hang interrupted", tier.Suite{Name: "hang", Cores: 1}, tier.Suite{Name: "code"})
	testutil.Must(t, <-exited)
}

func TestSuiteFailsAtTheTimeLimit(t *testing.T) {
	f := newFixture(t)
	f.limit = time.Second
	f.wantGate(t.Context(), false, "hang TIMED OUT", tier.Suite{Name: "hang"})
}

func TestSearchRecordsSeedsAndACommandThatRepeatsTheFailure(t *testing.T) {
	f := newFixture(t)
	err := f.search(t.Context(), []tier.Suite{{Name: "third-fails", Minutes: 1, Traits: tier.Random}}, time.Hour)
	got := testutil.MustGet(f.searchRecord().read())(t)
	if err == nil || len(got) != 3 || got[0].Seed == got[1].Seed {
		t.Fatalf("the search returned %v after %+v, want a failure at the third seed", err, got)
	}
	repeat := exec.Command("sh", "-c", got[2].Repeat)
	repeat.Dir = f.source.repository
	if repeat.Run() == nil {
		t.Errorf("%s has passed, want the failure again", got[2].Repeat)
	}
	want := fmt.Sprintf("%d\n%d\n%d\n%[3]d\n", got[0].Seed, got[1].Seed, got[2].Seed)
	if seeds := testutil.MustGet(os.ReadFile(filepath.Join(f.shared, "seeds")))(t); string(seeds) != want {
		t.Errorf("the suite got the seeds %q, want %q", seeds, want)
	}
}

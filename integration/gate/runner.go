package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/aureole-cloud/aureole/integration/tier"
)

// gracePeriod is how long make has to exit after a signal, before it is killed.
const gracePeriod = 30 * time.Second

// runner runs suites of one commit.
type runner struct {
	source  *source
	machine machine
	dir     string        // absolute path of the records, logs and worktrees
	limit   time.Duration // timeout of one attempt
	out     io.Writer
}

// runAll runs the suites of a queue side by side, and records each attempt. It returns when none is running any more.
func (r *runner) runAll(ctx context.Context, q queue, to record) error {
	lock, err := r.lock()
	if err != nil {
		return err
	}
	defer lock.Close()
	type outcome struct {
		suite tier.Suite
		attempt
		err error
	}
	done := make(chan outcome)
	var running []tier.Suite
	for {
		for ctx.Err() == nil && err == nil {
			s, ok := q.next(running)
			if !ok {
				break
			}
			running = append(running, s)
			a := r.newAttempt(s)
			r.logf("%s: started; output in %s", s.Name, a.Log)
			go func() {
				err := r.try(ctx, s, &a)
				done <- outcome{s, a, err}
			}()
		}
		if len(running) == 0 {
			return err
		}
		o := <-done
		running = without(running, o.suite)
		err = errors.Join(err, o.err)
		if o.Result != "" { // else make has not started
			r.logf("%s: %s after %.1f minutes", o.Suite, o.Result, o.Seconds/60)
			err = errors.Join(err, to.append(o.attempt))
			q.finished(o.suite, o.Result)
		}
	}
}

func (r *runner) logf(format string, args ...any) {
	fmt.Fprintln(r.out, time.Now().Format(time.TimeOnly), fmt.Sprintf(format, args...))
}

// lock keeps a second runner out, because each one assumes that it has the whole machine.
func (r *runner) lock() (io.Closer, error) {
	if err := os.MkdirAll(filepath.Join(r.dir, "logs"), 0o755); err != nil {
		return nil, err
	}
	dir, err := os.Open(r.dir)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(dir.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		_ = dir.Close()
		return nil, fmt.Errorf("lock %s: %w; wait for the gate or search that is running", r.dir, err)
	}
	return dir, nil
}

func (r *runner) newAttempt(s tier.Suite) attempt {
	a := attempt{
		Suite: s.Name, Commit: r.source.commit, Inputs: r.source.inputs(s),
		Seed: 1 + rand.Uint32N(math.MaxUint32), Started: time.Now().UTC(),
	}
	name := fmt.Sprintf("%s-%.8s-%d.log", strings.ReplaceAll(s.Name, "/", "-"), a.Commit, a.Seed)
	a.Log = filepath.Join(r.dir, "logs", name)
	if !strings.HasPrefix(s.Name, "long/") && !s.Has(tier.Random) {
		a.Seed = 0 // the tiers of CI keep their fixed seeds
	}
	return a
}

// try runs a suite in a new worktree, and completes a. Suites cannot share a worktree, because they rebuild bin/ and
// dist/; they do share Go's build cache. After a failure the worktree stays, with files such as a fuzzer's input.
func (r *runner) try(ctx context.Context, s tier.Suite, a *attempt) error {
	tree := filepath.Join(r.dir, "worktrees", strings.TrimSuffix(filepath.Base(a.Log), ".log"))
	if _, err := r.source.git("worktree", "add", "--detach", tree, a.Commit); err != nil {
		return err
	}
	err := r.runMake(ctx, s, tree, a)
	if a.Result.isFailure() {
		return err
	}
	_, removal := r.source.git("worktree", "remove", "--force", tree)
	return errors.Join(err, removal)
}

func (r *runner) runMake(ctx context.Context, s tier.Suite, tree string, a *attempt) error {
	log, err := os.OpenFile(a.Log, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	if err != nil {
		return err
	}
	defer log.Close()
	limit := r.limit
	if s.Has(tier.SearchOnly) {
		limit += s.Duration()
	}
	limited, cancel := context.WithTimeout(ctx, limit)
	defer cancel()

	args, seed := append(s.Args(), "TESTFLAGS=-count=1"), fmt.Sprint("AUREOLE_TEST_SEED=", a.Seed)
	cmd := exec.CommandContext(limited, "make", args...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = tree, log, log
	cmd.Env = append(withoutOverrides(cmd.Environ()), seed)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // so that a signal reaches the tests and their servers
	cmd.WaitDelay = gracePeriod
	cmd.Cancel = func() error {
		// The parent context is still live, so this is the timeout rather than an interrupt.
		if ctx.Err() == nil {
			return syscall.Kill(-cmd.Process.Pid, syscall.SIGQUIT) // a Go test that hangs prints its goroutines
		}
		return syscall.Kill(-cmd.Process.Pid, syscall.SIGINT)
	}
	err = cmd.Run()
	if cmd.ProcessState == nil {
		return fmt.Errorf("start %s: %w", s.Name, err)
	}
	_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) // fails if no process is left, as is usual

	a.Seconds = time.Since(a.Started).Round(time.Millisecond).Seconds()
	a.CPUSeconds = math.Round((cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()).Seconds())
	switch {
	case err == nil:
		a.Result = passed
	case ctx.Err() != nil:
		a.Result = interrupted
	case limited.Err() != nil:
		a.Result = timedOut
	default:
		a.Result = failed
	}
	if a.Result.isFailure() {
		a.Repeat = fmt.Sprintf("git switch --detach %.12s && %s make '%s'", a.Commit, seed, strings.Join(args, "' '"))
	}
	return nil
}

// withoutOverrides removes the variables that would make a suite test another binary, or less than the commit's
// Makefile says. They include all variables on the command line of the calling make, which MAKEFLAGS lists.
func withoutOverrides(env []string) []string {
	names := []string{"MAKEFLAGS", "MAKELEVEL", "GOFLAGS", "ARGS", "SCENARIO", "SKIP", "AUREOLE_TEST_BINARY",
		"AUREOLE_TEST_ENDPOINT"}
	for word := range strings.FieldsSeq(os.Getenv("MAKEFLAGS")) {
		if name, _, ok := strings.Cut(word, "="); ok {
			names = append(names, name)
		}
	}
	return slices.DeleteFunc(env, func(variable string) bool {
		name, _, _ := strings.Cut(variable, "=")
		return slices.Contains(names, name)
	})
}

func (r *runner) printFailures(attempts []attempt) (failures int) {
	for _, a := range attempts {
		if a.Result.isFailure() {
			failures++
			fmt.Fprintf(r.out, "\n%s %s\n  log:    %s\n  repeat: %s\n", a.Suite, a.Result, a.Log, a.Repeat)
		}
	}
	return failures
}
